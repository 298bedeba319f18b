apiVersion: v1
kind: Service
metadata:
  name: {{ include "kraftlet.kafka.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" . | nindent 4 }}
  annotations:
    kraftlet.dev/cluster: {{ include "kraftlet.kafka.configMap" . | quote }}
    kraftlet.dev/settings-revision: {{ include "kraftlet.kafka.revisions" . | quote }}
    {{- include "kraftlet.kafka.annotations" (list .) | nindent 4 }}
spec:
  clusterIP: None
  # The nodes must resolve each other's names before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "kraftlet.kafka.selectorLabels" . | nindent 4 }}
  ports:
  {{- include "kraftlet.kafka.clientPorts" . | fromJsonArray | toYaml | nindent 2 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ print (include "kraftlet.kafka.fullname" .) "-bootstrap" | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" . | nindent 4 }}
  annotations:
    kraftlet.dev/cluster: {{ include "kraftlet.kafka.configMap" . | quote }}
    kraftlet.dev/settings-revision: {{ include "kraftlet.kafka.revisions" . | quote }}
    {{- include "kraftlet.kafka.annotations" (list .) | nindent 4 }}
spec:
  selector:
    app: {{ include "kraftlet.kafka.fullname" . | quote }}
    broker: "true"
  ports:
  {{- include "kraftlet.kafka.clientPorts" . | fromJsonArray | toYaml | nindent 2 }}
