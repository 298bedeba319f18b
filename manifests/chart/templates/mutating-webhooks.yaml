# The API server sends objects that use kraftlet to the webhook. If the webhook is unavailable, such objects are rejected.
# The webhook sets the caBundle itself.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: kraftlet
  {{- include "kraftlet.metadataWith" (dict "root" . "annotations" (.Values.webhook).annotations) | nindent 2 }}
webhooks:
- name: pods.kraftlet.dev
  admissionReviewVersions: [v1]
  # If the settings have no clusterId, the ids of the cluster are recorded before its first pod.
  sideEffects: NoneOnDryRun
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [pods]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: asks-for-kraftlet
    expression: >-
      object.metadata.?annotations[?'kraftlet.dev/client'].orValue('false') != 'false' ||
      object.metadata.?annotations[?'kraftlet.dev/inject'].orValue('false') != 'false'
# It changes nothing. But only a mutating webhook can refuse other claim templates before Kubernetes does, whose refusal a tool with a
# "force" option answers by deleting the StatefulSet.
- name: claims.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit}
  rules:
  - apiGroups: [apps]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [statefulsets]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: asks-for-kraftlet
    expression: "object.spec.template.metadata.?annotations[?'kraftlet.dev/inject'].orValue('false') != 'false'"
  - name: changes-the-claims
    expression: "object.spec.?volumeClaimTemplates != oldObject.spec.?volumeClaimTemplates"
# Copies the zone of its machine to a Kafka pod. A Binding does not have the labels of its pod, so this webhook gets those of other
# workloads too. Therefore they are admitted while it is unavailable.
- name: zones.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 3
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit-binding}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [pods/binding]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: has-an-ordinal
    expression: "request.name.matches('-[0-9]+$')"
  # From 1.35 on, Kubernetes has set this label before.
  - name: has-no-zone
    expression: "!object.metadata.?labels[?'topology.kubernetes.io/zone'].hasValue()"
{{- if include "kraftlet.checksDisruptions" . }}
# The webhook labels each namespace that has a Kafka pod.
# In a namespace with the label kraftlet.dev/guard-evictions=true, no eviction is admitted without a check. The API server rejects
# it with 500 after a failed call, and `kubectl drain` ends at that code. So there are two tries: the webhook marks an Eviction that
# it admits in the first one, and the second one is made only without that mark.
- name: first-try.guarded-evictions.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  failurePolicy: Ignore
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit-guarded-eviction}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [pods/eviction]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
    - {key: kraftlet.dev/guard-evictions, operator: In, values: ["true"]}
  matchConditions:
  - name: has-an-ordinal
    expression: "request.name.matches('-[0-9]+$')"
- name: guarded-evictions.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  failurePolicy: Fail
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit-guarded-eviction}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [pods/eviction]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
    - {key: kraftlet.dev/guard-evictions, operator: In, values: ["true"]}
  matchConditions:
  - name: has-an-ordinal
    expression: "request.name.matches('-[0-9]+$')"
  - name: is-not-checked
    expression: "!object.metadata.?annotations[?'kraftlet.dev/checked'].hasValue()"
# The Evictions of `kubectl kraftlet restart`, in every namespace. While the webhook is unavailable, their pods could not be replaced.
- name: restart-evictions.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  failurePolicy: Fail
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit-guarded-eviction}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [pods/eviction]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: is-from-restart
    expression: "object.metadata.?annotations[?'kraftlet.dev/accept'].orValue('') == 'DisruptionUnchecked'"
  - name: is-not-checked
    expression: "!object.metadata.?annotations[?'kraftlet.dev/checked'].hasValue()"
{{- end }}
