# --mode dedicated --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: _7kz_6EWQfWTgDFhNuAByg
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 1000, directoryId: 25ayG6wqC2RWm4iSkDRW4Q}
  - {nodeId: 1001, directoryId: Gu0RUkTNkpOSUmRIQ_ypJA}
  - {nodeId: 1002, directoryId: gQLNF07N7rC9rJqjdCSlHw}
pools:
- statefulSet: demo-controller
  roles: [controller]
  replicas: 3
  nodeIds: {first: 1000}
- statefulSet: demo-broker
  roles: [broker]
  replicas: 3
