# Clients connect to port 443 of your ingress controller, which needs TLS passthrough. kafka.example.com and *.kafka.example.com must resolve to it.
# On OpenShift, write `route: {enabled: true}` in place of `ingress`.
# The pods start only after the kraftlet chart permits the names: allowedNames: {NAMESPACE.RELEASE: [kafka.example.com, .kafka.example.com]}
external:
  listener: EXTERNAL
  type: ClusterIP
  ingress: {enabled: true, className: nginx}
  bootstrap: {host: kafka.example.com}
extraListeners:
- {name: EXTERNAL, port: 9094, for: [clients], advertisedHost: "{pod}.kafka.example.com", advertisedPort: 443}
