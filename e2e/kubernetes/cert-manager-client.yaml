# Connects with what `kubectl kraftlet client billing` prints for a cluster with cert-manager.
apiVersion: v1
kind: Pod
metadata: {name: billing}
spec:
  restartPolicy: Never
  securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
  volumes:
  - name: client
    projected: {sources: [{secret: {name: payments-client-billing}}, {configMap: {name: payments-client-billing}}]}
  containers:
  - name: billing
    image: localhost/apache/kafka:4.4.0
    imagePullPolicy: Never
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    volumeMounts: [{name: client, mountPath: /client}]
    workingDir: /client
    command: [bash, -ec]
    args:
    - |
      servers=$(sed -n 's/^bootstrap.servers=//p' client.properties)
      /opt/kafka/bin/kafka-topics.sh --bootstrap-server $servers --command-config client.properties --list
