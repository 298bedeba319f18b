#!/bin/sh
# Writes the properties of this pod and formats its storage, as KubeDB's init container does.
set -e
name() {
    echo "events-$1.events-pods.$NAMESPACE.svc.cluster.local"
}
id="${POD_NAME##*-}"
login='org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="test" user_admin="test";'
file=/opt/kafka/config/kafkaconfig/kafka.properties
cat >"$file" <<PROPERTIES
node.id=$id
process.roles=broker,controller
controller.quorum.voters=0@$(name 0):9093,1@$(name 1):9093,2@$(name 2):9093
listeners=INTERNAL://:9091,CLIENT://:9092,CONTROLLER://:9093
advertised.listeners=INTERNAL://$(name "$id"):9091,CLIENT://$(name "$id"):9092
inter.broker.listener.name=INTERNAL
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:SASL_SSL,INTERNAL:SASL_SSL,CLIENT:SSL
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.controller.protocol=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.controller.plain.sasl.jaas.config=$login
listener.name.internal.plain.sasl.jaas.config=$login
log.dirs=/var/log/kafka/data
offsets.topic.replication.factor=3
ssl.client.auth=required
ssl.keystore.type=JKS
ssl.keystore.location=/var/private/ssl/server.keystore.jks
ssl.keystore.password=changeit
ssl.key.password=changeit
ssl.truststore.type=JKS
ssl.truststore.location=/var/private/ssl/server.truststore.jks
ssl.truststore.password=changeit
PROPERTIES
exec "$JAVA_HOME/bin/java" -Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
    -Dlog4j2.configurationFile=/opt/kafka/config/log4j2.properties -cp "/opt/kafka/libs/*" \
    kafka.tools.StorageTool format --ignore-formatted -t V8bkTO3CTFuVXs3N5Rr5iA -c "$file"
