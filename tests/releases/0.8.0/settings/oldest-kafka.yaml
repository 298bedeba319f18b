# --kafka-version 3.7.2 --replicas 1
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: 4dW1Ss78SCG1e-oVEvu11Q
kafkaVersion: 3.7.2
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 1
