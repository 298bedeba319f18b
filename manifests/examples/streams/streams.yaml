# A Kafka Streams application with exactly-once processing: docs/how-to/connect-and-streams.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: count
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: count
spec:
  replicas: 1
  selector:
    matchLabels: {app: count}
  template:
    metadata:
      labels: {app: count}
      # Adds the sidecar. For a cluster in another namespace, write NAMESPACE/events.
      annotations: {kraftlet.dev/client: events}
    spec:
      serviceAccountName: count
      securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: count
        # Your image, with Java, and with the jars of Count.java and Kafka Streams in /app.
        image: registry.example.com/count:1.0
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        resources: {requests: {cpu: 100m, memory: 768Mi}, limits: {memory: 768Mi}}
        command:
        - java
        - -Xmx256m
        # By default, the JVM caches the old address of a restarted broker for 30 s.
        - -Dsun.net.inetaddr.ttl=3
        # With the second entry, Streams loads each new certificate while it runs.
        - -cp
        - /app/*:/run/kraftlet-client/ssl-engine.jar
        - Count
        - /config/streams.properties
        - /run/kraftlet-client/client.properties
        volumeMounts:
        - {name: config, mountPath: /config}
        - {name: state, mountPath: /state}
      volumes:
      - {name: config, configMap: {name: count}}
      # A new pod restores its state from Kafka. For a large state, use a StatefulSet with a volume.
      - {name: state, emptyDir: {}}
