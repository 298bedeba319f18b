# --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: 734b6HB6T6yWpb6SqAoTfA
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 0, directoryId: cmSL2WrqO0bG9JUapXsznA}
  - {nodeId: 1, directoryId: qP6Pmv9Hpt2o8gTAXxJhEQ}
  - {nodeId: 2, directoryId: FhJTPy0lc38dzS1bT61R6Q}
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
