# --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: b1lgzRGhTzeYC47bJoRMRA
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 0, directoryId: ySeBUaPtm229ZHOr-_3eyQ}
  - {nodeId: 1, directoryId: mSrwisVO855AqfCRM2WBTw}
  - {nodeId: 2, directoryId: KEw7e4q9mr6WpgIow_sNNg}
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
