apiVersion: v1
kind: ServiceAccount
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
{{- if .Values.signer }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
{{- end }}
