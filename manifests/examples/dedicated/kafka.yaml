apiVersion: v1
kind: Service
metadata:
  name: events
spec:
  clusterIP: None
  # The nodes must resolve each other's names before they are ready.
  publishNotReadyAddresses: true
  selector: {app: events}
  ports:
  - {name: client, port: 9092}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: events-controller
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  serviceName: events
  replicas: 3
  podManagementPolicy: Parallel
  # Changes are applied by `kubectl kraftlet restart --only-pending`, which restarts the leader of the quorum last.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app: events, role: controller}
  template:
    metadata:
      labels: {app: events, role: controller}
      annotations:
        kraftlet.dev/inject: "true"
        kraftlet.dev/cluster: events
    spec:
      # Kafka needs no access to the API server. If the agent needs it, it gets a token of its own.
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: kafka
        image: apache/kafka:4.4.0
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
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: events-broker
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  serviceName: events
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: events, role: broker}
  template:
    metadata:
      labels: {app: events, role: broker}
      annotations:
        kraftlet.dev/inject: "true"
        kraftlet.dev/cluster: events
    spec:
      # Kafka needs no access to the API server. If the agent needs it, it gets a token of its own.
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: kafka
        image: apache/kafka:4.4.0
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
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: events-controller
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: events, role: controller}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: events-broker
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: events, role: broker}
