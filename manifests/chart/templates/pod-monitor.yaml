{{- if (.Values.podMonitor).enabled }}
# The job kraftlet of manifests/monitoring/prometheus.yaml, for the Prometheus operator.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: kraftlet
  namespace: kraftlet-system
  {{- include "kraftlet.metadataWith" (dict "root" . "labels" .Values.podMonitor.labels) | nindent 2 }}
spec:
  namespaceSelector: {any: true}
  selector:
    matchExpressions: [{key: kraftlet.dev/cluster, operator: Exists}]
  # Anyone who can create pods can open this port. An agent has a few hundred samples.
  sampleLimit: 5000
  podMetricsEndpoints:
  - port: kraftlet
    {{- with .Values.podMonitor.interval }}
    interval: {{ quote . }}
    {{- end }}
    relabelings:
    - {targetLabel: job, replacement: kraftlet}
    - {sourceLabels: [__meta_kubernetes_pod_label_kraftlet_dev_cluster], targetLabel: kafka_cluster}
{{- end }}
