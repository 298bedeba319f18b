# 
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: L8JZzmqzS-6nJqLzkl2f0g
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
