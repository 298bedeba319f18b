# Clients outside Kubernetes connect to the node ports from 30100 on. kafka.example.com must resolve to the machines.
# The pods start when the signer permits the name:
#   kubectl annotate secret NAMESPACE.RELEASE -n kraftlet-ca --overwrite kraftlet.dev/allowed-names=kafka.example.com
external: {listener: EXTERNAL, type: NodePort, firstNodePort: 30100}
settings:
  listeners:
  - {name: CONTROLLER, port: 9093, for: [controllers]}
  - {name: INTERNAL, port: 9091, for: [brokers]}
  - {name: CLIENT, port: 9092, for: [clients]}
  - {name: EXTERNAL, port: 9094, for: [clients], advertisedHost: kafka.example.com, advertisedPort: "{30100+nodeId}"}
