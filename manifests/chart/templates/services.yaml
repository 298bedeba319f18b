apiVersion: v1
kind: Service
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  selector: {kraftlet.dev/component: webhook}
  ports:
  - {name: https, port: 443, targetPort: https}
{{- if .Values.signer }}
---
apiVersion: v1
kind: Service
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  selector: {kraftlet.dev/component: signer}
  ports:
  - {name: https, port: 9643, targetPort: https}
{{- end }}
