# Clients connect to port 443 of your Gateway `kafka`, in the TLS mode Passthrough. *.kafka.example.com must resolve to it.
# The pods start only after the kraftlet chart permits the names: allowedNames: {NAMESPACE.RELEASE: [.kafka.example.com]}
external:
  listener: EXTERNAL
  type: ClusterIP
  parentRefs: [{name: kafka}]
extraListeners:
- {name: EXTERNAL, port: 9094, for: [clients], advertisedHost: "{pod}.kafka.example.com", advertisedPort: 443}
