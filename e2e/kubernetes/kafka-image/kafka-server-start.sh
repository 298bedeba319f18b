#!/bin/bash
# Starts Kafka with the same variables as the script of this name in Apache's image. Two things differ, so that nodes start
# fast: the default options of the JVM (see e2e/src/testbed/release.rs), and CLASSPATH comes after the jars of the class archive.
# shellcheck disable=SC2086  # these variables contain several words each
set -e
export LOG_DIR="${LOG_DIR:-/opt/kafka/logs}"
FAST_START="-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Dkeystore.pkcs12.keyPbeIterationCount=1"
exec "$JAVA_HOME/bin/java" ${KAFKA_HEAP_OPTS:--Xmx1G -Xms128m} ${KAFKA_JVM_PERFORMANCE_OPTS:-$FAST_START} \
    "-Dkafka.logs.dir=$LOG_DIR" ${KAFKA_LOG4J_OPTS:--Dlog4j2.configurationFile=/opt/kafka/config/log4j2.properties} \
    -cp "/opt/kafka/libs/*${CLASSPATH:+:$CLASSPATH}" $KAFKA_OPTS kafka.Kafka "$@"
