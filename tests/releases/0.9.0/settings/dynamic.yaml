# --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: j5lFS-lEQcC2fOPiuuyrMA
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 0, directoryId: lz9td4GsThv0Aq2SPjYTnA}
  - {nodeId: 1, directoryId: NlCE_EWqi7uzHWe6rRIsEQ}
  - {nodeId: 2, directoryId: aVrpifTjVv1tr1TBN7O9qA}
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
