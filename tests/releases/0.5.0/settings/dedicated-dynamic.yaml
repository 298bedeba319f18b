# --mode dedicated --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: CMKRcsxnSlGahlDlyYTPLw
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 1000, directoryId: l0u_mwLmZmTxfb81Mw328w}
  - {nodeId: 1001, directoryId: jPGce8xZoG3jALK6enK7Wg}
  - {nodeId: 1002, directoryId: nKaWN391qgZXdSny7NJcTw}
pools:
- statefulSet: demo-controller
  roles: [controller]
  replicas: 3
  nodeIds: {first: 1000}
- statefulSet: demo-broker
  roles: [broker]
  replicas: 3
