# A load balancer for each broker, for which ExternalDNS creates a name.
# The pods start only after the kraftlet chart permits the names: allowedNames: {NAMESPACE.RELEASE: [.kafka.example.com]}
external:
  listener: EXTERNAL
  type: LoadBalancer
  loadBalancerSourceRanges: [192.0.2.0/24]
  annotations:
    external-dns.kubernetes.io/hostname: "{pod}.kafka.example.com"
    # For ExternalDNS before 0.22.
    external-dns.alpha.kubernetes.io/hostname: "{pod}.kafka.example.com"
extraListeners:
- {name: EXTERNAL, port: 9094, for: [clients], advertisedHost: "{pod}.kafka.example.com"}
