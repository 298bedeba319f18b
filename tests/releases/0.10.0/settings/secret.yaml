# --source secret
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: kDEY8sMeQ4ayBcZi6FD5kA
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
certificates:
  node:
    source:
      secret: {name: demo-node-tls}
