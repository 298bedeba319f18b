# --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: nfIQ1C9GSAumFLMKsZVheQ
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 0, directoryId: J11W8YHiPUgRPwIV51-wlw}
  - {nodeId: 1, directoryId: st0S0S3RqWIiuzvZRm6MZQ}
  - {nodeId: 2, directoryId: P_TBTjJcAxbpOW0HI12g3Q}
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
