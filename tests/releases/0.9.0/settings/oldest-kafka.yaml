# --kafka-version 3.7.2 --replicas 1
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: Pp2xssDUQ4agu2VWnHyXcA
kafkaVersion: 3.7.2
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 1
