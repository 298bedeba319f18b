# --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: 7kL1Re_BSHKU4b4MzDuX0w
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 0, directoryId: 0IWQV2LEZ5dTdmpDGrKTLA}
  - {nodeId: 1, directoryId: j4gxiDmeOiZ5F0qmxEjJSQ}
  - {nodeId: 2, directoryId: InmJ7PsPZpjJqHgwMETGUA}
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
