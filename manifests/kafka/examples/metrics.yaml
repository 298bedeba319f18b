# Kafka's own metrics, for the Prometheus operator. Build the image as docs/how-to/monitoring.md describes.
image:
  repository: registry.example.com/kafka-with-jmx
metrics:
  namespace: monitoring
  jmx: true
  podMonitor:
    enabled: true
    labels: {release: prometheus}
