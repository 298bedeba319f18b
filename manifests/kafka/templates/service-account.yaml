{{- if ne (toString (.Values.serviceAccount).create) "false" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "kraftlet.kafka.serviceAccountName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" . | nindent 4 }}
  annotations:
    {{- include "kraftlet.kafka.annotations" (list . (.Values.serviceAccount).annotations) | nindent 4 }}
{{- end }}
