{{- $settings := include "kafka.settings" . | fromJson }}
{{- $revisions := list }}
{{- range $settings.pools }}
  {{- $revisions = append $revisions (include "kafka.revision" (dict "files" $.Files "settings" $settings "pool" .)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kafka.configMap" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kafka.labels" . | nindent 4 }}
  annotations:
    # The webhook admits a new pod template only after the settings that it is for.
    kraftlet.dev/settings-revision: {{ join "," $revisions | quote }}
data:
  cluster.yaml: |
    {{- toYaml $settings | nindent 4 }}
