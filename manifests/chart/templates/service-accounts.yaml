apiVersion: v1
kind: ServiceAccount
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
  {{- include "kraftlet.metadataWith" (dict "root" . "annotations" (.Values.serviceAccount).annotations) | nindent 2 }}
{{- if .Values.signer }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
  {{- include "kraftlet.metadataWith" (dict "root" . "annotations" (.Values.serviceAccount).annotations) | nindent 2 }}
{{- end }}
