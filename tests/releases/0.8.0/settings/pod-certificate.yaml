# --source pod-certificate
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: q-Y1LLB4RjqZjiCGOra0MQ
kafkaVersion: 4.4.0
formed: false # set to true once the cluster runs: then an empty disk is formatted only if that is safe
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
certificates:
  node:
    source:
      podCertificate: {}
    lifetime: 1d # 1h to 90d
