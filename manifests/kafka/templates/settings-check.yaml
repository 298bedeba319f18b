{{- /* After a refused object, Helm applies the others. So this hook first shows the new settings to the webhook, which judges them as a
change of the stored ones. If it refuses, Helm has changed nothing. It must not run before a rollback: Helm leaves the release
`pending-rollback` if such a hook fails, and then takes no upgrade. */ -}}
{{- if .Release.IsUpgrade }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kraftlet.kafka.configMap" . }}.check
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    kraftlet.dev/replaces: {{ include "kraftlet.kafka.configMap" . | quote }}
    kraftlet.dev/settings-revision: {{ include "kraftlet.kafka.revisions" . | quote }}
    kraftlet.dev/chart: {{ .Release.Name }}/{{ .Chart.Name }}
    {{- if .Values.stopped }}
    kraftlet.dev/stopped: "true"
    {{- end }}
    {{- include "kraftlet.kafka.annotations" (list . .Values.settingsAnnotations) | nindent 4 }}
data:
  cluster.yaml: |
    {{- include "kraftlet.kafka.settings" . | fromJson | toYaml | nindent 4 }}
{{- end }}
