# --local @WORK@ --lifetime 2m
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: MZlGZ8lgQS6bPv9bEx9auA
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
  nodeIds: {first: 0, last: 253}
# All nodes run on this machine, each with its own loopback address.
host: "127.59.238.{nodeId+1}"
bindHost: "127.59.238.{nodeId+1}"
runFolder: "@WORK@/pods/{pod}/run"
storage:
  logDirs:
  - "@WORK@/pods/{pod}/data"
propertiesFolder: "@WORK@/properties"
certificates:
  node:
    source:
      localCa:
        folder: "@WORK@/ca"
    lifetime: "2m"
