# A typical Kafka cluster without kraftlet: a StatefulSet with a start script, a cluster id from a tutorial, and no TLS.
apiVersion: v1
kind: Service
metadata:
  name: events
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: events}
  ports:
  - {name: client, port: 9092}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: events
spec:
  serviceName: events
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: events}
  template:
    metadata:
      labels: {app: events}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
      - image: localhost/apache/kafka:4.4.0
        imagePullPolicy: Never
        name: kafka
        env:
        - {name: KAFKA_HEAP_OPTS, value: -Xms128m -Xmx320m}
        command: [/bin/bash, -c]
        args:
        - |
          set -e
          id="${HOSTNAME##*-}"
          file=/tmp/server.properties
          echo "node.id=$id
          process.roles=broker,controller
          controller.quorum.voters=0@events-0.events:9093,1@events-1.events:9093,2@events-2.events:9093
          listeners=PLAINTEXT://:9092,CONTROLLER://:9093
          advertised.listeners=PLAINTEXT://events-$id.events:9092
          inter.broker.listener.name=PLAINTEXT
          controller.listener.names=CONTROLLER
          listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
          log.dirs=/var/lib/kafka/data/kraft-combined-logs
          offsets.topic.replication.factor=3
          default.replication.factor=3
          min.insync.replicas=2" >"$file"
          "$JAVA_HOME/bin/java" -Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
            -Dlog4j2.configurationFile=/opt/kafka/config/log4j2.properties -cp "/opt/kafka/libs/*" \
            kafka.tools.StorageTool format --ignore-formatted -t MkU3OEVBNTcwNTJENDM2Qk -c "$file"
          exec /opt/kafka/bin/kafka-server-start.sh "$file"
        readinessProbe:
          tcpSocket: {port: 9092}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /var/lib/kafka/data}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 10Gi}
