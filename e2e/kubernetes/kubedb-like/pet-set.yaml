# A PetSet with the volumes, user and variables that KubeDB gives its pods. The test sets its name and its replicas, and adds the
# annotations of manifests/examples/attach/kubedb-patch.yaml.
apiVersion: apps.k8s.appscode.com/v1
kind: PetSet
metadata:
  name: NAME
spec:
  serviceName: events-pods
  template:
    metadata:
      labels: {app: events}
    spec:
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 1001
        seccompProfile: {type: RuntimeDefault}
      volumes:
      - {name: data, emptyDir: {}}
      - {name: kafkaconfig, emptyDir: {}}
      - {name: temp-config, secret: {secretName: NAME-config}}
      - {name: init-scripts, configMap: {name: kubedb-scripts}}
      - {name: server-certs, secret: {secretName: events-server-cert}}
      containers:
      - name: kafka
        image: localhost/apache/kafka:4.4.0
        imagePullPolicy: Never
        command: [/bin/bash, /opt/kafka/init-scripts/start.sh]
        env:
        - {name: KAFKA_HEAP_OPTS, value: -Xms128m -Xmx320m}
        - {name: KAFKA_CLUSTER_ID, value: 11ed-82ed-2a2abab96b3w}
        - {name: KAFKA_USER, valueFrom: {secretKeyRef: {name: events-auth, key: username}}}
        - {name: KAFKA_PASSWORD, valueFrom: {secretKeyRef: {name: events-auth, key: password}}}
        securityContext:
          runAsNonRoot: true
          runAsUser: 1001
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /var/log/kafka}
        - {name: kafkaconfig, mountPath: /opt/kafka/config/kafkaconfig}
        - {name: temp-config, mountPath: /opt/kafka/config/temp-config}
        - {name: init-scripts, mountPath: /opt/kafka/init-scripts}
        - {name: server-certs, mountPath: /var/private/ssl}
