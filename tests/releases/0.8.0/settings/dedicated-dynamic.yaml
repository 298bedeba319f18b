# --mode dedicated --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: AZLbGVWhSJ62APZFHjIbnw
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 1000, directoryId: f9ox4H0kPtOPHZ37rmH49A}
  - {nodeId: 1001, directoryId: siyiXWKXYZtYdnChOSPtDw}
  - {nodeId: 1002, directoryId: JWlzn1LWbi0xS1ToxObjug}
pools:
- statefulSet: demo-controller
  roles: [controller]
  replicas: 3
  nodeIds: {first: 1000}
- statefulSet: demo-broker
  roles: [broker]
  replicas: 3
