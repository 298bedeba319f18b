# --kafka-version 3.7.2 --replicas 1
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: BB-tF4elSBS8-55Isc8r1w
kafkaVersion: 3.7.2
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 1
