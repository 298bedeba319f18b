apiVersion: v1
kind: ConfigMap
metadata:
  name: events
data:
  cluster.yaml: |
    apiVersion: kraftlet.dev/v1
    kind: KafkaCluster
    name: events
    clusterId: q0vKzSbHQm6oXGrJv8mYmA
    kafkaVersion: 4.4.0
    formed: false # without kraftlet's webhook, set to true once the cluster runs
    pools:
    - statefulSet: events
      roles: [broker, controller]
      replicas: 3
    certificates:
      node:
        source:
          certManager:
            issuer: {name: events}
        lifetime: 30d
