# --source signer --listeners mtls,scram
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: UL_MeIKzSDKqg6YDfxOXdQ
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
listeners:
- {name: CONTROLLER, port: 9093, for: [controllers]}
- {name: INTERNAL, port: 9091, for: [brokers]}
- {name: CLIENT, port: 9092, for: [clients]}
- {name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}
certificates:
  node:
    source:
      signer: {}
    lifetime: 30d
