# The StatefulSet of Bitnami's chart for combined nodes, with its volumes, variables, user and probes. The volume `scripts` and the
# command replace parts of its image.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: events-controller
  annotations: {meta.helm.sh/release-name: events}
spec:
  serviceName: events-controller-headless
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: events-controller}
  template:
    metadata:
      labels: {app: events-controller}
    spec:
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 1001
        seccompProfile: {type: RuntimeDefault}
      initContainers:
      - name: prepare-config
        image: localhost/bitnami/kafka:4.4.0
        imagePullPolicy: Never
        command: [/opt/bitnami/kafka/bin/prepare-config.sh]
        env:
        - {name: MY_POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        securityContext:
          runAsNonRoot: true
          runAsUser: 1001
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: scripts, mountPath: /opt/bitnami/kafka/bin}
        - {name: kafka-config, mountPath: /config}
        - {name: kafka-configmaps, mountPath: /configmaps}
        - {name: init-shared, mountPath: /shared}
        - {name: kafka-shared-certs, mountPath: /certs}
        - {name: kafka-certs, mountPath: /mounted-certs, readOnly: true}
        - {name: kafka-sasl, mountPath: /opt/bitnami/kafka/config/secrets, readOnly: true}
      containers:
      - name: kafka
        image: localhost/bitnami/kafka:4.4.0
        imagePullPolicy: Never
        command: [/opt/bitnami/kafka/bin/entrypoint.sh]
        env:
        - {name: KAFKA_HEAP_OPTS, value: -Xms128m -Xmx320m}
        - {name: KAFKA_CFG_PROCESS_ROLES, value: "controller,broker"}
        - {name: KAFKA_INITIAL_CONTROLLERS_FILE, value: /shared/initial-controllers.txt}
        - {name: KAFKA_KRAFT_CLUSTER_ID, valueFrom: {secretKeyRef: {name: events-kraft, key: cluster-id}}}
        - {name: KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS, value: "true"}
        - {name: KAFKA_CLIENT_USERS, value: user1}
        - {name: KAFKA_CLIENT_PASSWORDS_FILE, value: /opt/bitnami/kafka/config/secrets/client-passwords}
        readinessProbe:
          tcpSocket: {port: 9093}
        securityContext:
          runAsNonRoot: true
          runAsUser: 1001
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: scripts, mountPath: /opt/bitnami/kafka/bin}
        - {name: data, mountPath: /bitnami/kafka}
        - {name: logs, mountPath: /opt/bitnami/kafka/logs}
        - {name: kafka-config, mountPath: /opt/bitnami/kafka/config/server.properties, subPath: server.properties}
        - {name: tmp, mountPath: /tmp}
        - {name: init-shared, mountPath: /shared}
        - {name: kafka-shared-certs, mountPath: /opt/bitnami/kafka/config/certs, readOnly: true}
        - {name: kafka-sasl, mountPath: /opt/bitnami/kafka/config/secrets, readOnly: true}
      volumes:
      - {name: scripts, configMap: {name: bitnami-scripts, defaultMode: 365}}
      - {name: kafka-configmaps, configMap: {name: events-controller-configuration}}
      - {name: kafka-config, emptyDir: {}}
      - {name: tmp, emptyDir: {}}
      - {name: logs, emptyDir: {}}
      - {name: init-shared, emptyDir: {}}
      - {name: kafka-shared-certs, emptyDir: {}}
      - {name: kafka-certs, projected: {defaultMode: 256, sources: [{secret: {name: events-tls}}]}}
      - {name: kafka-sasl, projected: {sources: [{secret: {name: events-user-passwords}}]}}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 8Gi}
