# One node with two certificates from Vault, a read-only root file system, and no user. The case sets the ids, as OpenShift would.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: vault-nodes}
spec:
  vault: {server: "http://127.0.0.1:8200", path: pki/sign/nodes, auth: {tokenSecretRef: {name: vault, key: token}}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: vault-public}
spec:
  vault: {server: "http://127.0.0.1:8200", path: pki/sign/public, auth: {tokenSecretRef: {name: vault, key: token}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: events}
data:
  cluster.yaml: |
    apiVersion: kraftlet.dev/v1
    kind: KafkaCluster
    name: events
    clusterId: q0vKzSbHQm6oXGrJv8mYmA
    kafkaVersion: 4.4.0
    pools: [{statefulSet: events, roles: [broker, controller], replicas: 1}]
    listeners:
    - {name: CONTROLLER, port: 9093, for: [controllers]}
    - {name: INTERNAL, port: 9091, for: [brokers]}
    - {name: EXTERNAL, port: 9094, for: [clients], certificate: public, advertisedHost: "{pod}.kafka.example.com"}
    certificates:
      node: {source: {certManager: {issuer: {name: vault-nodes}}}}
      public: {source: {certManager: {issuer: {name: vault-public}}}}
---
apiVersion: v1
kind: Service
metadata: {name: events}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: events}, ports: [{port: 9091}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: events}
spec:
  serviceName: events
  replicas: 1
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app: events}
  template:
    metadata:
      labels: {app: events}
      annotations:
        kraftlet.dev/inject: "true"
        kraftlet.dev/cluster: events
        kraftlet.dev/user: assigned
    spec:
      serviceAccountName: events
      hostAliases: [{ip: 127.0.0.1, hostnames: [events-0.kafka.example.com]}]
      securityContext:
        # ids
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      volumes:
      - {name: data, emptyDir: {}}
      containers:
      - name: kafka
        image: localhost/apache/kafka:4.4.0
        imagePullPolicy: Never
        env:
        - {name: KAFKA_HEAP_OPTS, value: -Xms128m -Xmx320m}
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /var/lib/kafka/data}
