# Clients outside Kubernetes connect to the node ports starting at 30100. kafka.example.com must resolve to the machines.
# The pods start only after the kraftlet chart permits the name: allowedNames: {NAMESPACE.RELEASE: [kafka.example.com]}
external: {listener: EXTERNAL, type: NodePort, firstNodePort: 30100}
extraListeners:
- {name: EXTERNAL, port: 9094, for: [clients], advertisedHost: kafka.example.com, advertisedPort: "{30100+nodeId}"}
