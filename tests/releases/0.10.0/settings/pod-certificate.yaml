# --source pod-certificate
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: dmeHyZAqS1mgrprdI11sdA
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
certificates:
  node:
    source:
      podCertificate: {}
    lifetime: 1d # 1h to 90d
