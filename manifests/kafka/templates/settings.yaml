{{- /* Argo CD applies the settings one wave before the other objects, so that their refusal ends the sync. */ -}}
{{- $waveKey := "argocd.argoproj.io/sync-wave" }}
{{- $wave := sub (get (.Values.commonAnnotations | default dict) $waveKey | atoi) 1 }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kraftlet.kafka.configMap" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" . | nindent 4 }}
  annotations:
    # The webhook admits new pod templates and ports only after the settings that they are for.
    kraftlet.dev/settings-revision: {{ include "kraftlet.kafka.revisions" . | quote }}
    # By this, the webhook tells a second cluster in the release from a new name for the first.
    kraftlet.dev/chart: {{ .Release.Name }}/{{ .Chart.Name }}
    {{- if .Values.stopped }}
    kraftlet.dev/stopped: "true"
    {{- end }}
    {{- include "kraftlet.kafka.annotations" (list . (dict $waveKey (toString $wave)) .Values.settingsAnnotations) | nindent 4 }}
data:
  cluster.yaml: |
    {{- include "kraftlet.kafka.settings" . | fromJson | toYaml | nindent 4 }}
