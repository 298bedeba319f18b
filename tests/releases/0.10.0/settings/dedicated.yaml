# --mode dedicated --controllers 1 --replicas 4
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: BVLlXrRzTKyn687sxzhksg
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo-controller
  roles: [controller]
  replicas: 1
  nodeIds: {first: 1000}
- statefulSet: demo-broker
  roles: [broker]
  replicas: 4
