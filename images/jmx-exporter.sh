#!/usr/bin/env bash
# usage: images/jmx-exporter.sh FOLDER
#
# Writes the official jar of the Prometheus JMX exporter and kraftlet's rules for it to a folder, and prints the jar's version.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

VERSION=1.0.1
SHA256=7d61f737fd661610ccc14aea79764faa1ea94a340cbc8f0029b3d2edea3d80c1

[[ $# == 1 ]] || die 64 "usage: images/jmx-exporter.sh FOLDER"
command -v mvn >/dev/null || die 2 "no Maven found, which fetches the JMX exporter; want mvn in PATH"
mkdir -p "$1"
cd "$1"
# Otherwise Maven ends with escape codes, even in batch mode.
export MAVEN_OPTS="${MAVEN_OPTS-} -Djansi.noreset=true"
mvn --quiet --batch-mode org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
    "-Dartifact=io.prometheus.jmx:jmx_prometheus_javaagent:$VERSION" "-DoutputDirectory=$PWD" >&2
mv "jmx_prometheus_javaagent-$VERSION.jar" jmx-agent.jar
sha256sum --check --quiet <<<"$SHA256  jmx-agent.jar" >&2 || die 2 "the JMX exporter $VERSION has another checksum"
cp "$REPO_DIR/manifests/monitoring/jmx-rules.yaml" .
printf '%s\n' "$VERSION"
