# --mode dedicated --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: t0JXTjQ_SKKIo5gqGzyJ9g
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 1000, directoryId: QJyGrh2LfT-9azcJ_6iGgw}
  - {nodeId: 1001, directoryId: QOPlMs9spZj_CRWafKbjoQ}
  - {nodeId: 1002, directoryId: 2ogOznf5_rWYdsPjB3fquA}
pools:
- statefulSet: demo-controller
  roles: [controller]
  replicas: 3
  nodeIds: {first: 1000}
- statefulSet: demo-broker
  roles: [broker]
  replicas: 3
