apiVersion: v1
kind: Service
metadata:
  name: {{ include "kafka.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kafka.labels" . | nindent 4 }}
  annotations:
    kraftlet.dev/cluster: {{ include "kafka.configMap" . | quote }}
    kraftlet.dev/settings-revision: {{ include "kafka.revisions" . | quote }}
    {{- include "kafka.annotations" (list .) | nindent 4 }}
spec:
  clusterIP: None
  # The nodes must resolve each other's names before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "kafka.selectorLabels" . | nindent 4 }}
  ports:
  {{- include "kafka.clientPorts" . | fromJsonArray | toYaml | nindent 2 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ print (include "kafka.fullname" .) "-bootstrap" | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kafka.labels" . | nindent 4 }}
  annotations:
    kraftlet.dev/cluster: {{ include "kafka.configMap" . | quote }}
    kraftlet.dev/settings-revision: {{ include "kafka.revisions" . | quote }}
    {{- include "kafka.annotations" (list .) | nindent 4 }}
spec:
  selector:
    app: {{ include "kafka.fullname" . | quote }}
    broker: "true"
  ports:
  {{- include "kafka.clientPorts" . | fromJsonArray | toYaml | nindent 2 }}
