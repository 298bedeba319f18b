# --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: y5vHxb6rSAev6544EmfSog
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 0, directoryId: PjAbyGFnn0YRs1GvDLbN7A}
  - {nodeId: 1, directoryId: 79Q1Vu9m0Ihy8AhTQ3Nl0A}
  - {nodeId: 2, directoryId: x23jSTjA-NgGHXv2nZkxjw}
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
