apiVersion: apps/v1
kind: Deployment
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
  labels: {kraftlet.dev/component: webhook}
spec:
  replicas: 2
  selector:
    matchLabels: {kraftlet.dev/component: webhook}
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  template:
    metadata:
      labels: {kraftlet.dev/component: webhook}
    spec:
      serviceAccountName: kraftlet-webhook
      enableServiceLinks: false
      priorityClassName: system-cluster-critical
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {kraftlet.dev/component: webhook}
      containers:
      - name: webhook
        image: kraftlet:0.5.0
        args: [webhook]
        env:
        # The image that is injected into pods: the same as the image of this container.
        - name: KRAFTLET_IMAGE
          value: kraftlet:0.5.0
        ports:
        - {name: https, containerPort: 9443}
        readinessProbe:
          httpGet: {path: /readyz, port: https, scheme: HTTPS}
          periodSeconds: 2
          timeoutSeconds: 5
        livenessProbe:
          httpGet: {path: /livez, port: https, scheme: HTTPS}
          initialDelaySeconds: 30
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        lifecycle:
          # The API server still sends requests for a moment after the pod has been removed from the Service.
          preStop: {sleep: {seconds: 5}}
        resources:
          requests: {cpu: 10m, memory: 16Mi}
          # The memory calculated in src/webhook/handler.rs, with a margin.
          limits: {memory: 128Mi}
        securityContext:
          # No runAsUser: the image has the user 65532, and OpenShift accepts only the one that it assigns.
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
spec:
  selector: {kraftlet.dev/component: webhook}
  ports:
  - {name: https, port: 443, targetPort: https}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
spec:
  minAvailable: 1
  # Replicas that are not ready must not block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {kraftlet.dev/component: webhook}
---
# All clients may connect, because the responses contain no secrets. The webhook connects to the API server, to DNS and to agents.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
spec:
  podSelector:
    matchLabels: {kraftlet.dev/component: webhook}
  policyTypes: [Ingress, Egress]
  ingress:
  - ports: [{port: 9443}]
  egress:
  # The usual ports of API servers; the port of their Service does not matter here. Add the port of your API server if needed.
  - ports: [{port: 443}, {port: 6443}, {port: 8443}, {port: 16443}]
  # DNS. Policies apply to the port of the pods, which is 5353 in OpenShift.
  - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 5353, protocol: UDP}, {port: 5353}]
  # The agents of pods that are to stop. Add the port of clusters with another `agent.port`.
  - to: [{namespaceSelector: {}}]
    ports: [{port: 9640}]
