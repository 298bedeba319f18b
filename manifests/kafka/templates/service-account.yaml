apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "kafka.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kafka.labels" . | nindent 4 }}
