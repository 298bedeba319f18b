apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kraftlet-webhook
  {{- include "kraftlet.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kraftlet-webhook
subjects:
- kind: ServiceAccount
  name: kraftlet-webhook
  namespace: kraftlet-system
{{- if .Values.signer }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kraftlet-signer
  {{- include "kraftlet.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kraftlet-signer
subjects:
- kind: ServiceAccount
  name: kraftlet-signer
  namespace: kraftlet-system
{{- end }}
