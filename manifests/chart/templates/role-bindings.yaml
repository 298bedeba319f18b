apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kraftlet-webhook
subjects:
- kind: ServiceAccount
  name: kraftlet-webhook
  namespace: kraftlet-system
{{- if .Values.signer }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kraftlet-signer
  namespace: kraftlet-ca
  {{- include "kraftlet.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kraftlet-signer
subjects:
- kind: ServiceAccount
  name: kraftlet-signer
  namespace: kraftlet-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kraftlet-signer
subjects:
- kind: ServiceAccount
  name: kraftlet-signer
  namespace: kraftlet-system
{{- end }}
{{- if and .Values.signer .Values.migrateCas }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kraftlet-signer-migration
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kraftlet-signer-migration
subjects:
- kind: ServiceAccount
  name: kraftlet-signer
  namespace: kraftlet-system
{{- end }}
