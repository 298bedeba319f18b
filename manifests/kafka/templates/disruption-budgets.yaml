{{- range include "kafka.pools" . | fromJsonArray }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .statefulSet | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "kafka.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: {{ include "kafka.fullname" $ | quote }}
      pool: {{ .statefulSet | quote }}
{{- end }}
