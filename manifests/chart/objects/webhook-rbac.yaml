apiVersion: v1
kind: ServiceAccount
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
---
# The webhook reads the settings in all namespaces, and the objects that a scale-down or a disruption affects. It writes its CA to
# its own webhook configurations. It has no access to Secrets, and cannot change pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kraftlet-webhook
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
# kraftlet's state, in the namespace of each cluster. webhook-policy.yaml restricts `create` to this name too.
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
# The zone of the machine of a pod, and whether it is lost.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get]
# An annotation makes the controller retry a refused rolling update, and a condition shows a refused scale-down. This
# subresource cannot change the spec.
- apiGroups: [apps]
  resources: [statefulsets/status]
  verbs: [patch]
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  resourceNames: [kraftlet]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kraftlet-webhook
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kraftlet-webhook
subjects:
- kind: ServiceAccount
  name: kraftlet-webhook
  namespace: kraftlet-system
---
# The replicas record the disruptions that they admit in a Lease.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [kraftlet-webhook]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kraftlet-webhook
subjects:
- kind: ServiceAccount
  name: kraftlet-webhook
  namespace: kraftlet-system
