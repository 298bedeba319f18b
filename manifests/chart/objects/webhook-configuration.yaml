# The API server sends objects that use kraftlet to the webhook. If the webhook is unavailable, such objects are rejected.
# The webhook sets the caBundle itself.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: kraftlet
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
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: kraftlet
webhooks:
- name: statefulsets.kraftlet.dev
  admissionReviewVersions: [v1]
  # With membership.scaleDown: auto, a refused scale-down starts a drain.
  sideEffects: NoneOnDryRun
  failurePolicy: Fail
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit}
  rules:
  - apiGroups: [apps]
    apiVersions: [v1]
    operations: [CREATE, UPDATE]
    resources: [statefulsets]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: asks-for-kraftlet
    expression: "object.spec.template.metadata.?annotations[?'kraftlet.dev/inject'].orValue('false') != 'false'"
  # Labels, owners and finalizers can be changed even if the webhook is unavailable or would reject the StatefulSet.
  - name: changes-the-spec
    expression: >-
      request.operation == 'CREATE' || object.spec != oldObject.spec ||
      object.metadata.?annotations[?'kraftlet.dev/unused-values'] != oldObject.metadata.?annotations[?'kraftlet.dev/unused-values']
# kubectl scale and autoscalers. A Scale has no annotations, so this webhook gets the requests for all StatefulSets. Therefore they
# are admitted while it is unavailable.
- name: scale.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  failurePolicy: Ignore
  timeoutSeconds: 5
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit}
  rules:
  - apiGroups: [apps]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [statefulsets/scale]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: scales-down
    expression: "object.?spec.?replicas.orValue(0) < oldObject.?spec.?replicas.orValue(0)"
# The deletion of a StatefulSet whose pool has left the settings. It is admitted while the webhook is unavailable, so that
# nothing blocks an uninstallation.
- name: pool-removals.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  failurePolicy: Ignore
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit}
  rules:
  - apiGroups: [apps]
    apiVersions: [v1]
    operations: [DELETE]
    resources: [statefulsets]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: asks-for-kraftlet
    expression: "oldObject.spec.template.metadata.?annotations[?'kraftlet.dev/inject'].orValue('false') != 'false'"
  # The namespace controller deletes a collection, and such a request has no name.
  - name: deletes-the-pods
    expression: "has(request.name) && request.options.?propagationPolicy.orValue('') != 'Orphan'"
# All other evictions. An Eviction does not have the labels of its pod, so this webhook gets those of other workloads too.
# Therefore they are admitted while it is unavailable.
- name: evictions.kraftlet.dev
  admissionReviewVersions: [v1]
  # An admitted eviction is recorded in a Lease.
  sideEffects: NoneOnDryRun
  failurePolicy: Ignore
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit-eviction}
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
  - name: has-an-ordinal
    expression: "request.name.matches('-[0-9]+$')"
  - name: is-not-checked
    expression: "!object.metadata.?annotations[?'kraftlet.dev/checked'].hasValue()"
# Deletions of running Kafka pods by the StatefulSet controller. While the webhook is unavailable, they could not be replaced.
- name: rolling-updates.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  failurePolicy: Fail
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [DELETE]
    resources: [pods]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  objectSelector:
    matchExpressions:
    - {key: kraftlet.dev/cluster, operator: Exists}
  matchConditions:
  # The second user is that of all controllers if kube-controller-manager runs without --use-service-account-credentials.
  - name: is-from-the-controller
    expression: >-
      request.userInfo.username in ['system:serviceaccount:kube-system:statefulset-controller', 'system:kube-controller-manager']
  # The garbage collector sets a policy, and so does the namespace controller, whose requests also have no name.
  - name: is-not-a-cleanup
    expression: "has(request.name) && !has(request.options.propagationPolicy)"
  - name: is-running
    expression: "oldObject.?status.?phase.orValue('') == 'Running' && !has(oldObject.metadata.deletionTimestamp)"
- name: settings.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE, UPDATE]
    resources: [configmaps]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: has-settings
    # Only the value, because the apiVersion may have quotes.
    expression: "object.?data['cluster.yaml'].orValue('').contains('kraftlet.dev/v')"
  # The signer writes this ConfigMap. With settings in it, a tenant could make the signer wait for an unavailable webhook.
  - name: is-not-written-by-the-signer
    expression: "object.metadata.?name.orValue('') != 'kraftlet-trust'"
  - name: changes-the-data
    expression: "request.operation == 'CREATE' || object.?data != oldObject.?data"
# The ports of a cluster of the chart change only after its settings, which are also refused while the webhook is unavailable.
- name: ports.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [services]
    scope: Namespaced
  - apiGroups: [networking.k8s.io]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [networkpolicies]
    scope: Namespaced
  - apiGroups: [gateway.networking.k8s.io]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [tlsroutes]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: follows-other-settings
    expression: >-
      object.metadata.?annotations[?'kraftlet.dev/settings-revision'].hasValue() &&
      object.metadata.?annotations[?'kraftlet.dev/settings-revision'] != oldObject.metadata.?annotations[?'kraftlet.dev/settings-revision']
  # In the output of helm template, a NetworkPolicy comes before the settings. So it may open further ports at any time.
  - name: may-close-a-port
    expression: >-
      request.resource.resource != 'networkpolicies' ? object.spec != oldObject.spec :
      oldObject.spec.?ingress.orValue([]).exists(old, old.?ports.orValue([]).exists(port,
      !object.spec.?ingress.orValue([]).exists(rule, port in rule.?ports.orValue([]))))
# The deletion of an object that a node needs until it is drained. It is admitted while the webhook is unavailable, as that of a pool is.
- name: companions.kraftlet.dev
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 10
  clientConfig:
    service: {name: kraftlet-webhook, namespace: kraftlet-system, path: /admit}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [DELETE]
    resources: [services]
    scope: Namespaced
  - apiGroups: [policy]
    apiVersions: [v1]
    operations: [DELETE]
    resources: [poddisruptionbudgets]
    scope: Namespaced
  - apiGroups: [gateway.networking.k8s.io]
    apiVersions: [v1]
    operations: [DELETE]
    resources: [tlsroutes]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: serves-a-node
    expression: "has(request.name) && oldObject.metadata.?annotations[?'kraftlet.dev/serves'].hasValue()"
