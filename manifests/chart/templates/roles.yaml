# The replicas record the disruptions that they admit in a Lease.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [kraftlet-webhook]
  verbs: [get, update]
{{- if .Values.signer }}
---
# The private keys of the CAs, in their own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kraftlet-signer
  namespace: kraftlet-ca
  {{- include "kraftlet.metadata" . | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update]
---
# The CA of the signer's own serving certificate, and the Lease for leader election.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [kraftlet-serving-ca]
  verbs: [patch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [kraftlet-signer]
  verbs: [get, update]
{{- end }}
{{- if and .Values.signer .Values.migrateCas }}
---
# The first release kept the CAs in kraftlet-system. The signer copies each of them to kraftlet-ca when it is first needed.
# RBAC cannot select their names, which are those of the clusters. The signer cannot list or write Secrets here.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kraftlet-signer-migration
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
{{- end }}
