# The signer is the only component with access to the private keys of the CAs. One replica is the leader. The other one rejects
# requests, and the pods retry.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
  labels: {kraftlet.dev/component: signer}
spec:
  replicas: 2
  selector:
    matchLabels: {kraftlet.dev/component: signer}
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  template:
    metadata:
      labels: {kraftlet.dev/component: signer}
    spec:
      serviceAccountName: kraftlet-signer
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
          matchLabels: {kraftlet.dev/component: signer}
      containers:
      - name: signer
        image: kraftlet:0.5.0
        args: [signer, --ca-namespace=kraftlet-ca]
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - {name: KRAFTLET_FORMER_CA_NAMESPACE, value: kraftlet-system}
        ports:
        - {name: https, containerPort: 9643}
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
        resources:
          requests: {cpu: 10m, memory: 16Mi}
          limits: {memory: 80Mi}
        securityContext:
          # No runAsUser: the image has the user 65532, and OpenShift accepts only the one that it assigns.
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
spec:
  selector: {kraftlet.dev/component: signer}
  ports:
  - {name: https, port: 9643, targetPort: https}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
spec:
  minAvailable: 1
  # Replicas that are not ready must not block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {kraftlet.dev/component: signer}
---
# The pods of Kafka and of applications in any namespace may connect, because they are authenticated by their tokens. The signer
# connects to the API server and to DNS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
spec:
  podSelector:
    matchLabels: {kraftlet.dev/component: signer}
  policyTypes: [Ingress, Egress]
  ingress:
  - ports: [{port: 9643}]
  egress:
  # The usual ports of API servers; the port of their Service does not matter here. Add the port of your API server if needed.
  - ports: [{port: 443}, {port: 6443}, {port: 8443}, {port: 16443}]
  # DNS. Policies apply to the port of the pods, which is 5353 in OpenShift.
  - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 5353, protocol: UDP}, {port: 5353}]
