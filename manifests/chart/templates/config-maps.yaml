{{- if (.Values.webhook).clientCa }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kraftlet.clientCaConfigMap" . }}
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
data:
  ca.crt: {{ quote .Values.webhook.clientCa }}
{{- end }}
{{- if (.Values.dashboards).enabled }}
{{- $labels := merge dict (.Values.dashboards.labels | default dict) (dict "grafana_dashboard" "1") }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kraftlet-dashboards
  namespace: {{ .Values.dashboards.namespace | default "kraftlet-system" | quote }}
  {{- include "kraftlet.metadataWith" (dict "root" . "labels" $labels "annotations" .Values.dashboards.annotations) | nindent 2 }}
data:
  # Grafana's sidecar writes the keys of all ConfigMaps to one folder, so they have a prefix.
  kraftlet-cluster.json: |
    {{- .Files.Get "monitoring/cluster-dashboard.json" | trim | nindent 4 }}
  kraftlet-fleet.json: |
    {{- .Files.Get "monitoring/fleet-dashboard.json" | trim | nindent 4 }}
{{- end }}
