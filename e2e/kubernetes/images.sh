#!/usr/bin/env bash
# Builds the images for the pods of the test cluster: kraftlet's release image (with the binary KRAFTLET), pause, and Kafka
# with the file layout of Apache's image (the version KAFKA, from the jars in KAFKA_LIBS and the test clients in KAFKA_CLIENTS).
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

TOOLS="$CACHE_DIR/kafka-${KAFKA:?}-tools"

# A Java runtime with only the modules that Kafka needs, a fifth of the size of the JDK.
build_runtime() {
    local modules=java.base,java.logging,java.management,java.naming,java.security.jgss,java.security.sasl,java.sql
    modules+=,java.xml,jdk.unsupported,jdk.crypto.ec,jdk.management,jdk.security.jgss,jdk.zipfs,java.instrument,java.desktop
    [[ ! -d "$CACHE_DIR/java-runtime" ]] || return 0
    rm -rf "$CACHE_DIR/java-runtime.new"
    jlink --add-modules "$modules" --strip-debug --no-header-files --no-man-pages --output "$CACHE_DIR/java-runtime.new"
    mv "$CACHE_DIR/java-runtime.new" "$CACHE_DIR/java-runtime"
}

# The shared libraries of Java and bash, under the names that the dynamic linker searches for.
libraries() {
    local runtime="$CACHE_DIR/java-runtime" library
    for library in "$runtime"/bin/java "$runtime"/lib/server/libjvm.so "$runtime"/lib/lib{java,net,nio,zip,jli,management}.so \
        /bin/bash; do
        ldd "$library"
    done | awk '/=> \//{ print $3 } /ld-linux/{ print $1 }' | grep -v "$runtime" | sort -u |
        while read -r library; do printf '%s=%s\n' "$(readlink -f "$library")" "$library"; done
}

# The jar of Kafka's command-line tools, which the server does not need.
fetch_tools() {
    [[ ! -d "$TOOLS" ]] || return 0
    retry run_maven -f "$E2E_DIR/java/pom.xml" dependency:copy "-Dartifact=org.apache.kafka:kafka-tools:$KAFKA" \
        "-DoutputDirectory=$TOOLS.new" || die 1 "Maven could not fetch kafka-tools $KAFKA"
    mv "$TOOLS.new" "$TOOLS"
}

build_kafka_image() {
    local out="$IMAGES/kafka-$KAFKA.tar" files tool
    local sources=("$KUBERNETES_DIR"/{images.sh,kafka-image} "$E2E_DIR/java" "$KAFKA_CLIENTS" "$REPO_DIR/images/archive.py")
    [[ ! -e "$out" || -n "$(find "${sources[@]}" -newer "$out")" ]] || return 0
    build_runtime
    fetch_tools
    mapfile -t files < <(libraries)
    for tool in acls cluster configs console-consumer console-producer get-offsets topics; do
        files+=("$KUBERNETES_DIR/kafka-image/kafka-tool.sh=/opt/kafka/bin/kafka-$tool.sh")
    done
    python3 "$REPO_DIR/images/archive.py" "$out.new" "localhost/apache/kafka:$KAFKA" --architecture "$(image_architecture)" \
        --user 1000:1000 --cmd /opt/kafka/bin/kafka-server-start.sh,/opt/kafka/config/server.properties \
        --env JAVA_HOME=/opt/java --env PATH=/bin:/opt/java/bin --folder /tmp --folder /opt/kafka/logs \
        "$CACHE_DIR/java-runtime=/opt/java" "$KAFKA_LIBS=/opt/kafka/libs" "$KAFKA_CLIENTS=/opt/tests" \
        "$TOOLS=/opt/kafka/tools" "$KUBERNETES_DIR/kafka-image/kafka-server-start.sh=/opt/kafka/bin/kafka-server-start.sh" \
        "$E2E_DIR/java/log4j2.properties=/opt/kafka/config/log4j2.properties" \
        /bin/bash=/bin/bash /bin/busybox=/bin/busybox /bin/busybox=/bin/sh /bin/busybox=/bin/sed /bin/busybox=/bin/rm "${files[@]}" >/dev/null
    mv "$out.new" "$out"
}

main() {
    mkdir -p "$IMAGES"
    # A lock prevents that two runs build at the same time; the kernel releases it if a run is killed.
    exec 9>"$IMAGES.lock"
    flock 9
    python3 "$REPO_DIR/images/archive.py" "$IMAGES/pause.tar" localhost/pause:1 --architecture "$(image_architecture)" \
        --entrypoint /pause "$KUBERNETES_BIN/pause=/pause" >/dev/null
    "$REPO_DIR/images/build.sh" "$IMAGES/kraftlet.tar" localhost/kraftlet:test
    build_kafka_image
}

main
