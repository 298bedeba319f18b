# 
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: QQdt-Q1GTFOwKYpv-xJlIQ
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
