#!/usr/bin/env bash
# Builds the jar of the SSL engine from its source. The jar is committed, so that the build of kraftlet needs no JDK.
set -euo pipefail

usage() {
    cat <<'TEXT'
usage: images/ssl-engine/build.sh [OUT.jar]

Writes images/ssl-engine/ssl-engine.jar, or OUT.jar. Needs Maven 3.10 and a JDK 17 or newer; JAVA_HOME selects the JDK.
The result does not depend on the JDK.
TEXT
}

# Prints the hash of the files that determine the jar. tests/it/engine_jar.rs computes the same hash.
source_hash() {
    cd "$SOURCE_DIR"
    find pom.xml src/main -type f | LC_ALL=C sort | xargs -d '\n' sha256sum | sha256sum | cut -d ' ' -f 1
}

main() {
    case "${1-}" in
        --help) usage && return 0 ;;
        -*) usage >&2 && exit 64 ;;
    esac
    SOURCE_DIR="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"
    BUILD_DIR="$(mktemp -d)"
    trap 'rm -rf "$BUILD_DIR"' EXIT
    # The jar records the modes of its files.
    umask 022
    mvn --quiet --batch-mode --no-transfer-progress -f "$SOURCE_DIR/pom.xml" "-Dbuild.folder=$BUILD_DIR" \
        "-Dsource.sha256=$(source_hash)" -Dmaven.test.skip=true package
    cp "$BUILD_DIR/ssl-engine.jar" "${1-$SOURCE_DIR/ssl-engine.jar}"
}

main "$@"
