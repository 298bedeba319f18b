{{- if (.Values.prometheusRule).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: kraftlet
  namespace: kraftlet-system
  {{- include "kraftlet.metadataWith" (dict "root" . "labels" .Values.prometheusRule.labels) | nindent 2 }}
spec:
  {{- /* This writes out the aliases of the file, which not every post-renderer reads. */}}
  {{- .Files.Get "monitoring/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
