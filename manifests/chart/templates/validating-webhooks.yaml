apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: kraftlet
  {{- include "kraftlet.metadataWith" (dict "root" . "annotations" (.Values.webhook).annotations) | nindent 2 }}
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
{{- if include "kraftlet.checksDisruptions" . }}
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
{{- end }}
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
    resources: [networkpolicies, ingresses]
    scope: Namespaced
  - apiGroups: [gateway.networking.k8s.io]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [tlsroutes]
    scope: Namespaced
  - apiGroups: [route.openshift.io]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [routes]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: follows-other-settings-or-moves-a-port
    expression: >-
      object.metadata.?annotations[?'kraftlet.dev/settings-revision'].hasValue() &&
      (object.metadata.?annotations[?'kraftlet.dev/settings-revision'] != oldObject.metadata.?annotations[?'kraftlet.dev/settings-revision'] ||
      request.resource.resource == 'services' && 'kraftlet.dev/serves' in object.metadata.annotations &&
      (object.spec.?ports != oldObject.spec.?ports || object.spec.?type != oldObject.spec.?type))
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
  - apiGroups: [networking.k8s.io]
    apiVersions: [v1]
    operations: [DELETE]
    resources: [ingresses]
    scope: Namespaced
  - apiGroups: [route.openshift.io]
    apiVersions: [v1]
    operations: [DELETE]
    resources: [routes]
    scope: Namespaced
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-node-lease, kraftlet-system]}
  matchConditions:
  - name: serves-a-node
    expression: "has(request.name) && oldObject.metadata.?annotations[?'kraftlet.dev/serves'].hasValue()"
