# An existing StatefulSet. Only the annotations on its pods are for kraftlet.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: events
spec:
  serviceName: events-pods
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: events}
  template:
    metadata:
      labels: {app: events}
      annotations:
        kraftlet.dev/inject: "true"
        kraftlet.dev/mode: attach
        kraftlet.dev/server-properties: /opt/kafka/config/kafkaconfig/kafka.properties
        kraftlet.dev/kafka-version: 4.4.0
        kraftlet.dev/login-secret: events-auth # only for listeners with SASL
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 1001
        fsGroup: 1001
        seccompProfile: {type: RuntimeDefault}
      volumes:
      - {name: kafkaconfig, configMap: {name: events-config}}
      - {name: server, secret: {secretName: events-server-cert, defaultMode: 288}}
      containers:
      - name: kafka
        image: kubedb/kafka:4.4.0
        command: [/opt/kafka/bin/kafka-server-start.sh, /opt/kafka/config/kafkaconfig/kafka.properties]
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /var/log/kafka}
        - {name: kafkaconfig, mountPath: /opt/kafka/config/kafkaconfig}
        - {name: server, mountPath: /var/private/ssl}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 10Gi}
