---
# One cluster of the fleet: three combined nodes and seventeen brokers.
apiVersion: v1
kind: Namespace
metadata: {name: NAMESPACE, labels: {app: fleet}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: events, namespace: NAMESPACE}
data:
  cluster.yaml: |
    apiVersion: kraftlet.dev/v1
    kind: KafkaCluster
    name: events
    clusterId: q0vKzSbHQm6oXGrJv8mYmA
    kafkaVersion: 4.4.0
    pools:
    - {statefulSet: combined, roles: [broker, controller], replicas: 3, nodeIds: {first: 1000}}
    - {statefulSet: broker, roles: [broker], replicas: 17}
    certificates: {node: {source: {podCertificate: {}}, lifetime: 1d}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: combined, namespace: NAMESPACE}
spec:
  serviceName: events
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {pool: combined}}
  template:
    metadata:
      labels: {app: fleet, pool: combined}
      annotations: {kraftlet.dev/inject: "true", kraftlet.dev/cluster: events}
    spec:
      nodeName: simulated
      tolerations: [{operator: Exists}]
      volumes: [{name: data, emptyDir: {}}]
      containers: [{name: kafka, image: "apache/kafka:4.4.0", volumeMounts: [{name: data, mountPath: /var/lib/kafka/data}]}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: broker, namespace: NAMESPACE}
spec:
  serviceName: events
  replicas: 17
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {pool: broker}}
  template:
    metadata:
      labels: {app: fleet, pool: broker}
      annotations: {kraftlet.dev/inject: "true", kraftlet.dev/cluster: events}
    spec:
      nodeName: simulated
      tolerations: [{operator: Exists}]
      volumes: [{name: data, emptyDir: {}}]
      containers: [{name: kafka, image: "apache/kafka:4.4.0", volumeMounts: [{name: data, mountPath: /var/lib/kafka/data}]}]
