# Limits the webhook to its own ConfigMap, and to one label of namespaces. RBAC restricts neither `create` to names, nor `patch` to fields.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kraftlet-webhook
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [configmaps]
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [namespaces]
  matchConditions:
  - name: is-the-webhook
    expression: request.userInfo.username == 'system:serviceaccount:kraftlet-system:kraftlet-webhook'
  validations:
  - expression: request.resource.resource != 'configmaps' || object.metadata.name == 'kraftlet-state'
    message: the webhook may create only the ConfigMap kraftlet-state
  # The API server itself keeps spec and status. Every namespace has the label with its name.
  - expression: >-
      request.resource.resource != 'namespaces' || (
      object.metadata.labels[?'kraftlet.dev/guard-evictions'].orValue('') == 'true' &&
      object.metadata.labels.all(key, key in oldObject.metadata.labels || key == 'kraftlet.dev/guard-evictions') &&
      oldObject.metadata.labels.all(key, object.metadata.labels[?key] == oldObject.metadata.labels[?key]) &&
      object.metadata.?annotations == oldObject.metadata.?annotations &&
      object.metadata.?finalizers == oldObject.metadata.?finalizers &&
      object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences &&
      object.metadata.?generateName == oldObject.metadata.?generateName)
    message: the webhook may only add the label kraftlet.dev/guard-evictions=true to a namespace
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kraftlet-webhook
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  policyName: kraftlet-webhook
  validationActions: [Deny]
{{- if .Values.signer }}
---
# Limits the signer to its own objects. RBAC cannot do this, because it does not restrict `create` to names.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kraftlet-signer
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [configmaps, secrets]
    - apiGroups: [certificates.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [clustertrustbundles]
  matchConditions:
  - name: is-the-signer
    expression: request.userInfo.username == 'system:serviceaccount:kraftlet-system:kraftlet-signer'
  validations:
  - expression: >-
      request.resource.resource != 'configmaps' || object.metadata.name == 'kraftlet-trust' ||
      (object.metadata.name == 'kraftlet-serving-ca' && object.metadata.namespace == 'kraftlet-system')
    message: the signer may write only the ConfigMaps kraftlet-trust and kraftlet-serving-ca
  - expression: >-
      request.resource.resource != 'secrets' || (object.type == 'Opaque' &&
      object.metadata.?labels[?'kraftlet.dev/component'].orValue('') == 'signer-ca')
    message: the signer may write only the Secrets of CAs
  - expression: >-
      request.resource.resource != 'clustertrustbundles' ||
      object.metadata.name.startsWith('kraftlet.dev:kafka-node:')
    message: the signer may write only its own ClusterTrustBundles
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kraftlet-signer
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  policyName: kraftlet-signer
  validationActions: [Deny]
{{- end }}
