#!/bin/bash
# Starts a worker with the same variables as the script of this name in Apache's image, and with options for a fast start.
# shellcheck disable=SC2086  # these variables contain several words each
exec java $KAFKA_HEAP_OPTS $KAFKA_OPTS -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
    -Dlog4j2.configurationFile=/opt/kafka/config/log4j2.properties \
    -cp "$CLASSPATH:/app/*" org.apache.kafka.connect.cli.ConnectDistributed "$@"
