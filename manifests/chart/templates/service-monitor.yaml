{{- if (.Values.serviceMonitor).enabled }}
# The job kraftlet-system of manifests/monitoring/prometheus.yaml, for the Prometheus operator.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: kraftlet-system
  namespace: kraftlet-system
  {{- include "kraftlet.metadataWith" (dict "root" . "labels" .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: kraftlet}
  endpoints:
  - port: https
    scheme: https
    # Each replica of the webhook has a CA of its own. The metrics are not secret, and Prometheus sends no credentials.
    tlsConfig: {insecureSkipVerify: true}
    {{- with .Values.serviceMonitor.interval }}
    interval: {{ quote . }}
    {{- end }}
    relabelings:
    - {targetLabel: job, replacement: kraftlet-system}
    - {sourceLabels: [__meta_kubernetes_pod_label_kraftlet_dev_component], targetLabel: component}
{{- end }}
