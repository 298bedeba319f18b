# An application that outlives the cluster of the case kubernetes/life, and kraftlet.
apiVersion: v1
kind: Pod
metadata:
  name: survivor
  namespace: life
  annotations: {kraftlet.dev/client: kafka/events}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: idle
    image: localhost/apache/kafka:4.4.0
    imagePullPolicy: Never
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    command: [bash]
    stdin: true
