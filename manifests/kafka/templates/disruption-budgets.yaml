{{- range include "kraftlet.kafka.pools" . | fromJsonArray }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .statefulSet | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" $ | nindent 4 }}
    pool: {{ .statefulSet | quote }}
  annotations:
    kraftlet.dev/cluster: {{ include "kraftlet.kafka.configMap" $ | quote }}
    # If the pool is removed, the webhook keeps this until the pool is drained.
    kraftlet.dev/serves: statefulset/{{ .statefulSet }}
    {{- include "kraftlet.kafka.annotations" (list $) | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: {{ include "kraftlet.kafka.fullname" $ | quote }}
      pool: {{ .statefulSet | quote }}
{{- end }}
