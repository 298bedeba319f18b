# Limits the webhook to its own ConfigMap. RBAC cannot do this, because it does not restrict `create` to names.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kraftlet-webhook
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [configmaps]
  matchConditions:
  - name: is-the-webhook
    expression: request.userInfo.username == 'system:serviceaccount:kraftlet-system:kraftlet-webhook'
  validations:
  - expression: object.metadata.name == 'kraftlet-state'
    message: the webhook may create only the ConfigMap kraftlet-state
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kraftlet-webhook
spec:
  policyName: kraftlet-webhook
  validationActions: [Deny]
