# --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: sObuR73hRlqHkETS5rrOgw
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 0, directoryId: 23TVBOHRyEWuauwCG9QNxA}
  - {nodeId: 1, directoryId: TnmzLKi0LoKrgOGZq7E5Ig}
  - {nodeId: 2, directoryId: RzKUIFQpjywhlDNOhY6ByA}
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
