# Replace clusterId with a new one from `kraftlet cluster-id`. It cannot be changed later.
apiVersion: v1
kind: ConfigMap
metadata:
  name: events
data:
  cluster.yaml: |
    apiVersion: kraftlet.dev/v1
    kind: KafkaCluster
    name: events
    clusterId: V8bkTO3CTFuVXs3N5Rr5iA
    kafkaVersion: 4.4.0
    formed: false # without kraftlet's webhook, set to true once the cluster runs
    pools:
    - statefulSet: events-controller
      roles: [controller]
      replicas: 3
      nodeIds: {first: 1000}
    - statefulSet: events-broker
      roles: [broker]
      replicas: 3
    certificates:
      node:
        source:
          signer: {}
        lifetime: 30d
