# --reload admin-api --kafka-version 3.9.2
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: 923a39AWSU6xxgpSp6InFg
kafkaVersion: 3.9.2
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
reload: adminApi
