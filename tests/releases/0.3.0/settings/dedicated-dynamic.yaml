# --mode dedicated --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: C1p80EchSOGI7p4sdI3rEQ
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 1000, directoryId: sqU4jqbJoheIRRuCpTxZsg}
  - {nodeId: 1001, directoryId: Xc-x8U79sRLacZO_2trb5w}
  - {nodeId: 1002, directoryId: 0p6lcMJBXyBJI4Gy9ZeWog}
pools:
- statefulSet: demo-controller
  roles: [controller]
  replicas: 3
  nodeIds: {first: 1000}
- statefulSet: demo-broker
  roles: [broker]
  replicas: 3
