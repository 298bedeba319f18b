# --reload admin-api --kafka-version 3.9.2
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: mjMp6vv9RKab1HiaONPBBA
kafkaVersion: 3.9.2
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
reload: adminApi
