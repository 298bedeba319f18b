# The webhook reads the settings in all namespaces, and the objects that a scale-down or a disruption affects. It writes its CA to
# its own webhook configurations. It has no access to Secrets, and cannot change pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kraftlet-webhook
  {{- include "kraftlet.metadata" . | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
# kraftlet's state, in the namespace of each cluster. admission-policies.yaml restricts `create` to this name too.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [kraftlet-state]
  verbs: [patch]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list]
# Whether a pool is new, and whether a cluster is installed again without its disks.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [list]
# The zone of the machine of a pod, and whether it is lost.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get]
# An annotation makes the controller retry a refused rolling update, and a condition shows a refused scale-down. This
# subresource cannot change the spec.
- apiGroups: [apps]
  resources: [statefulsets/status]
  verbs: [patch]
{{- if include "kraftlet.checksDisruptions" . }}
# The label kraftlet.dev/guard-evictions. The admission policy kraftlet-webhook refuses every other change.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, patch]
{{- end }}
{{- if not (.Values.webhook).certificateSecret }}
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  resourceNames: [kraftlet]
  verbs: [get, update]
{{- end }}
{{- if .Values.signer }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kraftlet-signer
  {{- include "kraftlet.metadata" . | nindent 2 }}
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
{{- end }}
