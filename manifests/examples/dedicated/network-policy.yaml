# Allows connections to the Kafka pods. The kubelet's probes are always allowed. The agent's command port (9641) listens on loopback
# only and needs no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: events
spec:
  podSelector:
    matchLabels: {app: events}
  policyTypes: [Ingress]
  ingress:
  # Clients in any namespace. They authenticate with a certificate.
  - ports: [{port: 9092}]
  # Connections between the nodes: brokers, controllers, and the status of the agents.
  - from:
    - podSelector:
        matchLabels: {app: events}
    ports: [{port: 9091}, {port: 9093}, {port: 9640}]
  # kraftlet's webhook, before a pod is evicted, updated or removed, and Prometheus.
  - from:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: kraftlet-system}
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
    ports: [{port: 9640}]
