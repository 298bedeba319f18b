{{- /* For Kafka's own metrics. The chart kraftlet has a PodMonitor for the agents of all clusters. */ -}}
{{- if (.Values.metrics.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "kraftlet.kafka.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- mergeOverwrite (include "kraftlet.kafka.labels" . | fromYaml) (.Values.metrics.podMonitor.labels | default dict) | toYaml | nindent 4 }}
  annotations:
    {{- include "kraftlet.kafka.annotations" (list .) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "kraftlet.kafka.selectorLabels" . | nindent 6 }}
  podMetricsEndpoints:
  - port: jmx-metrics
    relabelings:
    - {sourceLabels: [__meta_kubernetes_pod_label_kraftlet_dev_cluster], targetLabel: kafka_cluster}
{{- end }}
