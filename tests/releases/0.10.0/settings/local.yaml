# --local @WORK@ --lifetime 2m
apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: demo
clusterId: 3CA_CYcdR_uokyhXNzoh1Q
kafkaVersion: 4.4.0
formed: false # without kraftlet's webhook, set to true once the cluster runs
pools:
- statefulSet: demo
  roles: [broker, controller]
  replicas: 3
  nodeIds: {first: 0, last: 253}
# All nodes run on this machine, each with its own loopback address.
host: "127.168.58.{nodeId+1}"
bindHost: "127.168.58.{nodeId+1}"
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
