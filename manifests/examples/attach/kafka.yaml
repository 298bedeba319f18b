# An existing StatefulSet. Only the annotations on its pods are for kraftlet. The properties and the stores must be in volumes.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: events
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  serviceName: events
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
        kraftlet.dev/server-properties: /etc/kafka/config/server.properties
        kraftlet.dev/kafka-version: 4.4.0
        kraftlet.dev/login-secret: events-login # only for listeners with SASL
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      volumes:
      - {name: config, configMap: {name: events-config}}
      - {name: tls, secret: {secretName: events-tls, defaultMode: 288}}
      containers:
      - name: kafka
        image: apache/kafka:4.4.0
        command: [/opt/kafka/bin/kafka-server-start.sh, /etc/kafka/config/server.properties]
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /var/lib/kafka/data}
        - {name: config, mountPath: /etc/kafka/config}
        - {name: tls, mountPath: /etc/kafka/secrets}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 10Gi}
