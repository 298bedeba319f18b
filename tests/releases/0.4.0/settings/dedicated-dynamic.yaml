# --mode dedicated --quorum dynamic
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: BCwAB7AWR0mrSjH049iFBg
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
quorum:
  type: dynamic
  initialControllers: # used only when the cluster is formed
  - {nodeId: 1000, directoryId: qGVt440OLr9HnpbmYJkg5g}
  - {nodeId: 1001, directoryId: s5Ux-0NZ3wKE6E8yIVxvuw}
  - {nodeId: 1002, directoryId: EIk72YFlByXIutbMWRf9gw}
pools:
- statefulSet: demo-controller
  roles: [controller]
  replicas: 3
  nodeIds: {first: 1000}
- statefulSet: demo-broker
  roles: [broker]
  replicas: 3
