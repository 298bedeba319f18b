# --source cert-manager
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: 26lkA92DSbqjzSC4Zzy_Uw
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
certificates:
  node:
    source:
      certManager:
        issuer: {name: demo}
    lifetime: 30d
