# Two usual policies of a company. The first denies all traffic of the namespace to which this file is applied.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: default-deny}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
# A stand-in for a policy engine that requires probes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: require-probes}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], resources: [deployments, statefulsets], operations: [CREATE, UPDATE]}]
  validations:
  - expression: object.spec.template.spec.containers.all(container, has(container.readinessProbe))
    message: each container needs a probe
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: require-probes}
spec: {policyName: require-probes, validationActions: [Deny]}
