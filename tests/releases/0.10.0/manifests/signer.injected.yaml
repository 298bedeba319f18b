apiVersion: v1
kind: ConfigMap
metadata: {name: demo, namespace: prod}
data:
  cluster.yaml: |
    apiVersion: kraftlet.dev/v1
    kind: KafkaCluster
    name: demo
    clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw
    kafkaVersion: 4.4.0
    certificates: {node: {lifetime: 1d, source: {signer: {}}}}
    pools: [{statefulSet: demo, roles: [broker, controller], replicas: 3}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: demo, namespace: prod}
spec:
  serviceName: demo
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: demo}}
  template:
    metadata:
      labels: {app: demo, "kraftlet.dev/cluster": "demo"}
      annotations:
        kraftlet.dev/inject: "true"
        kraftlet.dev/cluster: demo
        backup.velero.io/backup-volumes-excludes: kraftlet-run
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: kraftlet-logs
        kraftlet.dev/injected: "0.10.0"
    spec:
      containers:
      - name: kafka
        image: apache/kafka:4.4.0
        volumeMounts:
        - {name: data, mountPath: /var/lib/kafka/data}
        - mountPath: /run/kraftlet
          name: kraftlet-run
          readOnly: true
        - mountPath: /run/kraftlet/engine
          name: kraftlet-run
          subPath: engine
        - mountPath: /opt/kafka/logs
          name: kraftlet-logs
        command:
        - /opt/kafka/bin/kafka-server-start.sh
        - /run/kraftlet/server.properties
        env:
        - name: CLASSPATH
          value: /run/kraftlet/ssl-engine.jar
        - name: LOG_DIR
          value: /opt/kafka/logs
        - name: EXTRA_ARGS
          value: "-name kafkaServer -Dlog4j.configuration=file:/run/kraftlet/log4j.properties -Dlog4j2.configurationFile=/run/kraftlet/log4j2.properties -Dsun.net.inetaddr.ttl=3"
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: 9640
          periodSeconds: 5
          timeoutSeconds: 2
        lifecycle:
          preStop:
            exec:
              command:
              - /bin/bash
              - "-c"
              - "exec 3<>/dev/tcp/127.0.0.1/9641 && printf 'POST /v1/prestop HTTP/1.1\\r\\nHost: localhost\\r\\nx-kraftlet: order\\r\\n\\r\\n' >&3 && read -r -t 241 <&3"
      terminationGracePeriodSeconds: 300
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      volumes:
      - emptyDir:
          medium: Memory
          sizeLimit: "16Mi"
        name: kraftlet-run
      - name: kraftlet-settings
        projected:
          sources:
          - configMap:
              name: demo
          - configMap:
              items:
              - key: demo.revoked-certificates.json
                path: kraftlet-state/revoked-certificates.json
              - key: demo.recovery.json
                path: kraftlet-state/recovery.json
              - key: demo.identity.json
                path: kraftlet-state/identity.json
              - key: demo.log-ends.json
                path: kraftlet-state/log-ends.json
              name: kraftlet-state
              optional: true
      - name: kraftlet-signer
        projected:
          defaultMode: 288
          sources:
          - serviceAccountToken:
              audience: kraftlet-signer
              expirationSeconds: 600
              path: token
      - emptyDir: {}
        name: kraftlet-logs
      initContainers:
      - args:
        - init
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: POD_UID
          valueFrom:
            fieldRef:
              fieldPath: metadata.uid
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: POD_ZONE
          valueFrom:
            fieldRef:
              fieldPath: "metadata.labels['topology.kubernetes.io/zone']"
        - name: NODE_ZONE
          valueFrom:
            fieldRef:
              fieldPath: "metadata.annotations['kraftlet.dev/zone']"
        - name: KRAFTLET_SETTINGS
          value: /etc/kraftlet/settings/cluster.yaml
        - name: KRAFTLET_SIGNER_CA
          value: |
            -----BEGIN CERTIFICATE-----
            MIIBozCCAUigAwIBAgIQa/ZlpzZ+CGQ0nEsKXaVqTzAKBggqhkjOPQQDAjAfMR0w
            GwYDVQQDDBRrcmFmdGxldCBDQSBmNjY1YTczNjAeFw0yNjEyMjkwODQ1MDdaFw0z
            NjEyMjYwODUwMDdaMB8xHTAbBgNVBAMMFGtyYWZ0bGV0IENBIGY2NjVhNzM2MFkw
            EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEtWYVp4oS9Ed/G5lg9WAqlj187tuBf6VP
            e9fIPupmYfYw3srSgDbQgGZrXnCJbzbQ3TWWN3CD70O1X1yN6EVOUqNmMGQwHwYD
            VR0jBBgwFoAUNJ3+AVAcpum6U+VhKIsETmfj8i4wDgYDVR0PAQH/BAQDAgEGMB0G
            A1UdDgQWBBQ0nf4BUBym6bpT5WEoiwROZ+PyLjASBgNVHRMBAf8ECDAGAQH/AgEA
            MAoGCCqGSM49BAMCA0kAMEYCIQDHlnyp/fAwAolW6gZBihCH/jXGcEur4wdv/dL5
            sz4GSwIhAIM2cxLCoc31pzs6IFEUsXEZ1m62OU1fbh/QnpgPjw1Q
            -----END CERTIFICATE-----
        image: "kraftlet:frozen"
        name: kraftlet-init
        resources:
          limits:
            memory: "64Mi"
          requests:
            cpu: "10m"
            memory: "16Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsGroup: 1000
          runAsNonRoot: true
          runAsUser: 1000
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /run/kraftlet
          name: kraftlet-run
        - mountPath: /etc/kraftlet/settings
          name: kraftlet-settings
          readOnly: true
        - mountPath: /var/run/secrets/kraftlet.dev/signer
          name: kraftlet-signer
          readOnly: true
        - mountPath: /var/lib/kafka/data
          name: data
      - args:
        - sidecar
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: POD_UID
          valueFrom:
            fieldRef:
              fieldPath: metadata.uid
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: POD_ZONE
          valueFrom:
            fieldRef:
              fieldPath: "metadata.labels['topology.kubernetes.io/zone']"
        - name: NODE_ZONE
          valueFrom:
            fieldRef:
              fieldPath: "metadata.annotations['kraftlet.dev/zone']"
        - name: KRAFTLET_SETTINGS
          value: /etc/kraftlet/settings/cluster.yaml
        - name: KRAFTLET_SIGNER_CA
          value: |
            -----BEGIN CERTIFICATE-----
            MIIBozCCAUigAwIBAgIQa/ZlpzZ+CGQ0nEsKXaVqTzAKBggqhkjOPQQDAjAfMR0w
            GwYDVQQDDBRrcmFmdGxldCBDQSBmNjY1YTczNjAeFw0yNjEyMjkwODQ1MDdaFw0z
            NjEyMjYwODUwMDdaMB8xHTAbBgNVBAMMFGtyYWZ0bGV0IENBIGY2NjVhNzM2MFkw
            EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEtWYVp4oS9Ed/G5lg9WAqlj187tuBf6VP
            e9fIPupmYfYw3srSgDbQgGZrXnCJbzbQ3TWWN3CD70O1X1yN6EVOUqNmMGQwHwYD
            VR0jBBgwFoAUNJ3+AVAcpum6U+VhKIsETmfj8i4wDgYDVR0PAQH/BAQDAgEGMB0G
            A1UdDgQWBBQ0nf4BUBym6bpT5WEoiwROZ+PyLjASBgNVHRMBAf8ECDAGAQH/AgEA
            MAoGCCqGSM49BAMCA0kAMEYCIQDHlnyp/fAwAolW6gZBihCH/jXGcEur4wdv/dL5
            sz4GSwIhAIM2cxLCoc31pzs6IFEUsXEZ1m62OU1fbh/QnpgPjw1Q
            -----END CERTIFICATE-----
        image: "kraftlet:frozen"
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: 9640
          initialDelaySeconds: 10
          periodSeconds: 10
          timeoutSeconds: 5
        name: kraftlet
        ports:
        - containerPort: 9640
          name: kraftlet
        resources:
          limits:
            memory: "64Mi"
          requests:
            cpu: "10m"
            memory: "16Mi"
        restartPolicy: Always
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsGroup: 1000
          runAsNonRoot: true
          runAsUser: 1000
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /run/kraftlet
          name: kraftlet-run
        - mountPath: /etc/kraftlet/settings
          name: kraftlet-settings
          readOnly: true
        - mountPath: /var/run/secrets/kraftlet.dev/signer
          name: kraftlet-signer
          readOnly: true
        - mountPath: /var/lib/kafka/data
          name: data
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
