---
# Source: kraftlet/templates/objects.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet-webhook
  namespace: kraftlet-system
spec:
  egress:
  - ports:
    - port: 443
    - port: 6443
    - port: 8443
    - port: 16443
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
    - port: 5353
      protocol: UDP
    - port: 5353
  - ports:
    - port: 9640
    to:
    - namespaceSelector: {}
  ingress:
  - ports:
    - port: 9443
  podSelector:
    matchLabels:
      kraftlet.dev/component: webhook
  policyTypes:
  - Ingress
  - Egress
---
# Source: kraftlet/templates/objects.yaml
apiVersion: v1
kind: ResourceQuota
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet-critical
  namespace: kraftlet-system
spec:
  hard:
    pods: "10"
  scopeSelector:
    matchExpressions:
    - operator: In
      scopeName: PriorityClass
      values:
      - system-cluster-critical
---
# Source: kraftlet/templates/objects.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet-webhook
  namespace: kraftlet-system
spec:
  minAvailable: 1
  selector:
    matchLabels:
      kraftlet.dev/component: webhook
  unhealthyPodEvictionPolicy: AlwaysAllow
---
# Source: kraftlet/templates/objects.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet-webhook
  namespace: kraftlet-system
---
# Source: kraftlet/templates/objects.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet-webhook
rules:
- apiGroups:
  - ""
  resources:
  - configmaps
  verbs:
  - get
- apiGroups:
  - ""
  resources:
  - configmaps
  verbs:
  - create
- apiGroups:
  - ""
  resourceNames:
  - kraftlet-state
  resources:
  - configmaps
  verbs:
  - patch
- apiGroups:
  - apps
  resources:
  - statefulsets
  verbs:
  - get
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - get
  - list
- apiGroups:
  - ""
  resources:
  - nodes
  verbs:
  - get
- apiGroups:
  - apps
  resources:
  - statefulsets/status
  verbs:
  - patch
- apiGroups:
  - admissionregistration.k8s.io
  resourceNames:
  - kraftlet
  resources:
  - mutatingwebhookconfigurations
  - validatingwebhookconfigurations
  verbs:
  - get
  - update
---
# Source: kraftlet/templates/objects.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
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
# Source: kraftlet/templates/objects.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet-webhook
  namespace: kraftlet-system
rules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - create
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - kraftlet-webhook
  resources:
  - leases
  verbs:
  - get
  - update
---
# Source: kraftlet/templates/objects.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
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
---
# Source: kraftlet/templates/objects.yaml
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet-webhook
  namespace: kraftlet-system
spec:
  ports:
  - name: https
    port: 443
    targetPort: https
  selector:
    kraftlet.dev/component: webhook
---
# Source: kraftlet/templates/objects.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
    kraftlet.dev/component: webhook
  name: kraftlet-webhook
  namespace: kraftlet-system
spec:
  replicas: 2
  selector:
    matchLabels:
      kraftlet.dev/component: webhook
  strategy:
    rollingUpdate:
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: kraftlet
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: kraftlet
        app.kubernetes.io/version: 0.4.0
        kraftlet.dev/component: webhook
    spec:
      containers:
      - args:
        - webhook
        env:
        - name: KRAFTLET_IMAGE
          value: localhost/kraftlet:test
        image: localhost/kraftlet:test
        lifecycle:
          preStop:
            sleep:
              seconds: 5
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: https
            scheme: HTTPS
          initialDelaySeconds: 30
          periodSeconds: 10
          timeoutSeconds: 5
        name: webhook
        ports:
        - containerPort: 9443
          name: https
        readinessProbe:
          httpGet:
            path: /readyz
            port: https
            scheme: HTTPS
          periodSeconds: 2
          timeoutSeconds: 5
        resources:
          limits:
            memory: 128Mi
          requests:
            cpu: 10m
            memory: 16Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
      enableServiceLinks: false
      priorityClassName: system-cluster-critical
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: kraftlet-webhook
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            kraftlet.dev/component: webhook
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
---
# Source: kraftlet/templates/objects.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet
webhooks:
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit
  failurePolicy: Fail
  matchConditions:
  - expression: object.metadata.?annotations[?'kraftlet.dev/client'].orValue('false')
      != 'false' || object.metadata.?annotations[?'kraftlet.dev/inject'].orValue('false')
      != 'false'
    name: asks-for-kraftlet
  name: pods.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
  reinvocationPolicy: IfNeeded
  rules:
  - apiGroups:
    - ""
    apiVersions:
    - v1
    operations:
    - CREATE
    resources:
    - pods
    scope: Namespaced
  sideEffects: NoneOnDryRun
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit-binding
  failurePolicy: Ignore
  matchConditions:
  - expression: request.name.matches('-[0-9]+$')
    name: has-an-ordinal
  - expression: '!object.metadata.?labels[?''topology.kubernetes.io/zone''].hasValue()'
    name: has-no-zone
  name: zones.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
  rules:
  - apiGroups:
    - ""
    apiVersions:
    - v1
    operations:
    - CREATE
    resources:
    - pods/binding
    scope: Namespaced
  sideEffects: None
  timeoutSeconds: 3
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit-guarded-eviction
  failurePolicy: Ignore
  matchConditions:
  - expression: request.name.matches('-[0-9]+$')
    name: has-an-ordinal
  name: first-try.guarded-evictions.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
    - key: kraftlet.dev/guard-evictions
      operator: In
      values:
      - "true"
  rules:
  - apiGroups:
    - ""
    apiVersions:
    - v1
    operations:
    - CREATE
    resources:
    - pods/eviction
    scope: Namespaced
  sideEffects: NoneOnDryRun
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit-guarded-eviction
  failurePolicy: Fail
  matchConditions:
  - expression: request.name.matches('-[0-9]+$')
    name: has-an-ordinal
  - expression: '!object.metadata.?annotations[?''kraftlet.dev/checked''].hasValue()'
    name: is-not-checked
  name: guarded-evictions.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
    - key: kraftlet.dev/guard-evictions
      operator: In
      values:
      - "true"
  rules:
  - apiGroups:
    - ""
    apiVersions:
    - v1
    operations:
    - CREATE
    resources:
    - pods/eviction
    scope: Namespaced
  sideEffects: NoneOnDryRun
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit-guarded-eviction
  failurePolicy: Fail
  matchConditions:
  - expression: object.metadata.?annotations[?'kraftlet.dev/accept'].orValue('') ==
      'DisruptionUnchecked'
    name: is-from-restart
  - expression: '!object.metadata.?annotations[?''kraftlet.dev/checked''].hasValue()'
    name: is-not-checked
  name: restart-evictions.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
  rules:
  - apiGroups:
    - ""
    apiVersions:
    - v1
    operations:
    - CREATE
    resources:
    - pods/eviction
    scope: Namespaced
  sideEffects: NoneOnDryRun
  timeoutSeconds: 10
---
# Source: kraftlet/templates/objects.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet-webhook
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: request.userInfo.username == 'system:serviceaccount:kraftlet-system:kraftlet-webhook'
    name: is-the-webhook
  matchConstraints:
    resourceRules:
    - apiGroups:
      - ""
      apiVersions:
      - v1
      operations:
      - CREATE
      resources:
      - configmaps
  validations:
  - expression: object.metadata.name == 'kraftlet-state'
    message: the webhook may create only the ConfigMap kraftlet-state
---
# Source: kraftlet/templates/objects.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet-webhook
spec:
  policyName: kraftlet-webhook
  validationActions:
  - Deny
---
# Source: kraftlet/templates/objects.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  labels:
    app.kubernetes.io/instance: kraftlet
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kraftlet
    app.kubernetes.io/version: 0.4.0
  name: kraftlet
webhooks:
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit
  failurePolicy: Fail
  matchConditions:
  - expression: object.spec.template.metadata.?annotations[?'kraftlet.dev/inject'].orValue('false')
      != 'false'
    name: asks-for-kraftlet
  - expression: request.operation == 'CREATE' || object.spec != oldObject.spec
    name: changes-the-spec
  name: statefulsets.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
  rules:
  - apiGroups:
    - apps
    apiVersions:
    - v1
    operations:
    - CREATE
    - UPDATE
    resources:
    - statefulsets
    scope: Namespaced
  sideEffects: NoneOnDryRun
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit
  failurePolicy: Ignore
  matchConditions:
  - expression: object.?spec.?replicas.orValue(0) < oldObject.?spec.?replicas.orValue(0)
    name: scales-down
  name: scale.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
  rules:
  - apiGroups:
    - apps
    apiVersions:
    - v1
    operations:
    - UPDATE
    resources:
    - statefulsets/scale
    scope: Namespaced
  sideEffects: NoneOnDryRun
  timeoutSeconds: 5
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit
  failurePolicy: Ignore
  matchConditions:
  - expression: oldObject.spec.template.metadata.?annotations[?'kraftlet.dev/inject'].orValue('false')
      != 'false'
    name: asks-for-kraftlet
  - expression: has(request.name) && request.options.?propagationPolicy.orValue('')
      != 'Orphan'
    name: deletes-the-pods
  name: pool-removals.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
  rules:
  - apiGroups:
    - apps
    apiVersions:
    - v1
    operations:
    - DELETE
    resources:
    - statefulsets
    scope: Namespaced
  sideEffects: NoneOnDryRun
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit-eviction
  failurePolicy: Ignore
  matchConditions:
  - expression: request.name.matches('-[0-9]+$')
    name: has-an-ordinal
  - expression: '!object.metadata.?annotations[?''kraftlet.dev/checked''].hasValue()'
    name: is-not-checked
  name: evictions.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
  rules:
  - apiGroups:
    - ""
    apiVersions:
    - v1
    operations:
    - CREATE
    resources:
    - pods/eviction
    scope: Namespaced
  sideEffects: NoneOnDryRun
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit
  failurePolicy: Fail
  matchConditions:
  - expression: request.userInfo.username in ['system:serviceaccount:kube-system:statefulset-controller',
      'system:kube-controller-manager']
    name: is-from-the-controller
  - expression: has(request.name) && !has(request.options.propagationPolicy)
    name: is-not-a-cleanup
  - expression: oldObject.?status.?phase.orValue('') == 'Running' && !has(oldObject.metadata.deletionTimestamp)
    name: is-running
  name: rolling-updates.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
  objectSelector:
    matchExpressions:
    - key: kraftlet.dev/cluster
      operator: Exists
  rules:
  - apiGroups:
    - ""
    apiVersions:
    - v1
    operations:
    - DELETE
    resources:
    - pods
    scope: Namespaced
  sideEffects: NoneOnDryRun
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: kraftlet-webhook
      namespace: kraftlet-system
      path: /admit
  failurePolicy: Fail
  matchConditions:
  - expression: object.?data['cluster.yaml'].orValue('').contains('kraftlet.dev/v')
    name: has-settings
  - expression: object.metadata.?name.orValue('') != 'kraftlet-trust'
    name: is-not-written-by-the-signer
  - expression: request.operation == 'CREATE' || object.?data != oldObject.?data
    name: changes-the-data
  name: settings.kraftlet.dev
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - kube-node-lease
      - kraftlet-system
  rules:
  - apiGroups:
    - ""
    apiVersions:
    - v1
    operations:
    - CREATE
    - UPDATE
    resources:
    - configmaps
    scope: Namespaced
  sideEffects: None
  timeoutSeconds: 10
