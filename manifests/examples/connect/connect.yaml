# Kafka Connect with exactly-once delivery for source connectors: docs/how-to/connect-and-streams.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: connect
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: connect
spec:
  replicas: 1
  selector:
    matchLabels: {app: connect}
  template:
    metadata:
      labels: {app: connect}
      # Adds the sidecar. For a cluster in another namespace, write NAMESPACE/events.
      annotations: {kraftlet.dev/client: events}
    spec:
      serviceAccountName: connect
      securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: connect
        # Build your image from this one, with each connector in a folder of /opt/connectors.
        image: apache/kafka:4.4.0
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        resources: {requests: {cpu: 100m, memory: 1Gi}, limits: {memory: 1Gi}}
        env:
        # With this jar, the worker and its connectors load each new certificate while they run.
        - {name: CLASSPATH, value: /run/kraftlet-client/ssl-engine.jar}
        # By default, the JVM caches the old address of a restarted broker for 30 s.
        - {name: KAFKA_OPTS, value: -Dsun.net.inetaddr.ttl=3}
        - {name: KAFKA_HEAP_OPTS, value: -Xmx512m}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        command: [bash, -ec]
        # Connect reads a single file.
        args:
        - |
          cat /config/worker.properties /run/kraftlet-client/connect.properties > /tmp/worker.properties
          echo "rest.advertised.host.name=$POD_IP" >> /tmp/worker.properties
          exec /opt/kafka/bin/connect-distributed.sh /tmp/worker.properties
        ports:
        - {name: rest, containerPort: 8083}
        readinessProbe: {httpGet: {path: /health, port: rest}, timeoutSeconds: 10}
        volumeMounts:
        - {name: config, mountPath: /config}
      volumes:
      - {name: config, configMap: {name: connect}}
---
# The REST API has no authentication, and a connector has all permissions of the worker. So only other workers may connect.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: connect
spec:
  podSelector:
    matchLabels: {app: connect}
  ingress:
  - from:
    - podSelector:
        matchLabels: {app: connect}
