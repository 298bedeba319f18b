# The first release kept the CAs in kraftlet-system. The signer copies each of them to kraftlet-ca when it is first needed.
# RBAC cannot select their names, which are those of the clusters. The signer cannot list or write Secrets here.
# docs/install.md shows how to remove this permission.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kraftlet-signer-migration
  namespace: kraftlet-system
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kraftlet-signer-migration
  namespace: kraftlet-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kraftlet-signer-migration
subjects:
- kind: ServiceAccount
  name: kraftlet-signer
  namespace: kraftlet-system
