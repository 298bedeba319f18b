# --mode dedicated --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: Qz1EYLA8QuOEDLxj7xaU1w
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 1000, directoryId: AdNTFHQApZgIRG0gi8U-0Q}
  - {nodeId: 1001, directoryId: M7Z94JhwTs7h-eX7OUXzEw}
  - {nodeId: 1002, directoryId: 2rnAmkMnmtFqdT5l9exHew}
pools:
- statefulSet: demo-controller
  roles: [controller]
  replicas: 3
  nodeIds: {first: 1000}
- statefulSet: demo-broker
  roles: [broker]
  replicas: 3
