# The permissions of `kraftlet signer`, which runs in the namespace kraftlet-system.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kraftlet-signer
rules:
# Authentication of pods.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
# The uid of a namespace tells a new tenant from a former one with the same names.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
# The settings of each cluster. The pod's annotation has the name of the ConfigMap.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
# The trusted certificates, published in the namespace of each cluster. RBAC cannot restrict `create` to names.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [kraftlet-trust]
  verbs: [patch]
# Pod certificates (Kubernetes 1.37).
- apiGroups: [certificates.k8s.io]
  resources: [podcertificaterequests]
  verbs: [list, watch]
- apiGroups: [certificates.k8s.io]
  resources: [podcertificaterequests/status]
  verbs: [patch]
- apiGroups: [certificates.k8s.io]
  resources: [signers]
  resourceNames: [kraftlet.dev/kafka-node]
  verbs: [sign, attest]
- apiGroups: [certificates.k8s.io]
  resources: [clustertrustbundles]
  verbs: [get, create, patch]
# Certificates of Kafka clients. Each cluster has a signer name in this domain.
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests]
  verbs: [get, list, watch]
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests/status]
  verbs: [patch]
- apiGroups: [certificates.k8s.io]
  resources: [signers]
  resourceNames: [clients.kraftlet.dev/*]
  verbs: [sign]
# Events for pods, certificate requests, trusted certificates, and the signer's own Lease.
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kraftlet-signer
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kraftlet-signer
subjects:
- kind: ServiceAccount
  name: kraftlet-signer
  namespace: kraftlet-system
---
# The private keys of the CAs, in their own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kraftlet-signer
  namespace: kraftlet-ca
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kraftlet-signer
  namespace: kraftlet-ca
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kraftlet-signer
subjects:
- kind: ServiceAccount
  name: kraftlet-signer
  namespace: kraftlet-system
---
# The CA of the signer's own serving certificate, and the Lease for leader election.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kraftlet-signer
subjects:
- kind: ServiceAccount
  name: kraftlet-signer
  namespace: kraftlet-system
