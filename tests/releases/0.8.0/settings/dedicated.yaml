# --mode dedicated --controllers 1 --replicas 4
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: 58yHwkxZSTKY520QJF-ZKw
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
pools:
- statefulSet: demo-controller
  roles: [controller]
  replicas: 1
  nodeIds: {first: 1000}
- statefulSet: demo-broker
  roles: [broker]
  replicas: 4
