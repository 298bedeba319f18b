#!/bin/bash
# Starts the tool of Kafka that the script of the same name starts in Apache's image.
declare -A CLASSES=([acls]=AclCommand [configs]=ConfigCommand [topics]=TopicCommand [console-producer]=ConsoleProducer
    [console-consumer]=consumer.ConsoleConsumer [cluster]=ClusterTool [get-offsets]=GetOffsetShell
    [reassign-partitions]=reassign.ReassignPartitionsCommand)
tool="${0##*/kafka-}"
exec "$JAVA_HOME/bin/java" -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
    -cp "/opt/kafka/libs/*:/opt/kafka/tools/*${CLASSPATH:+:$CLASSPATH}" "org.apache.kafka.tools.${CLASSES[${tool%.sh}]}" "$@"
