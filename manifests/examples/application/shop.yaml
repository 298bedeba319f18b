# An application that produces a record and consumes it, for docs/getting-started.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop
---
apiVersion: batch/v1
kind: Job
metadata:
  name: shop
spec:
  template:
    metadata:
      # Adds the sidecar, which writes the certificate and the configuration to /run/kraftlet-client.
      annotations: {kraftlet.dev/client: events}
    spec:
      serviceAccountName: shop
      restartPolicy: Never
      securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: shop
        image: apache/kafka:4.4.0
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        resources: {requests: {cpu: 100m}}
        env:
        # With this jar, a Java client loads each new certificate while it runs.
        - {name: CLASSPATH, value: /run/kraftlet-client/ssl-engine.jar}
        # By default, the JVM caches the old address of a restarted broker for 30 s.
        - {name: KAFKA_OPTS, value: -Dsun.net.inetaddr.ttl=3}
        command: [bash, -ec]
        args:
        - |
          cd /opt/kafka/bin
          client=/run/kraftlet-client/client.properties
          options="--bootstrap-server $(sed -n 's/^bootstrap.servers=//p' $client) --command-config $client --topic orders"
          ./kafka-topics.sh $options --create --if-not-exists
          echo 'first order' | ./kafka-console-producer.sh $options --sync
          ./kafka-console-consumer.sh $options --group shop --from-beginning --max-messages 1
