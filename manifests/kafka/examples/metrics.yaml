# Kafka's own metrics, for the Prometheus operator.
metrics:
  namespace: monitoring
  jmx: true
  podMonitor:
    enabled: true
    labels: {release: prometheus}
