# Applications with the sidecar, for e2e/src/cases/kubernetes/clients.rs. The case sets the folder of the volume.
apiVersion: v1
kind: Namespace
metadata:
  name: applications
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: load, namespace: applications}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: connect, namespace: applications}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: stranger, namespace: applications}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: connect-jars}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadOnlyMany]
  storageClassName: ""
  claimRef: {namespace: applications, name: connect-jars}
  hostPath: {path: CONNECT_JARS}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: connect-jars, namespace: applications}
spec:
  accessModes: [ReadOnlyMany]
  storageClassName: ""
  resources: {requests: {storage: 1Gi}}
---
# Producers and a consumer that close idle connections so soon that they connect again for nearly every record.
apiVersion: v1
kind: Pod
metadata:
  name: load
  namespace: applications
  annotations: {kraftlet.dev/client: clients/events}
spec:
  serviceAccountName: load
  automountServiceAccountToken: false
  restartPolicy: Never
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: load
    image: localhost/apache/kafka:4.4.0
    imagePullPolicy: Never
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    command: [bash, -ec]
    args:
    - |
      busybox cat /run/kraftlet-client/client.properties - > /tmp/load.properties <<END
      connections.max.idle.ms=2000
      fetch.max.wait.ms=4000
      END
      exec java -Xmx160m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dkeystore.pkcs12.keyPbeIterationCount=1 -Dlog4j2.level=WARN \
        -cp '/opt/kafka/libs/*:/opt/tests/clients.jar:/run/kraftlet-client/ssl-engine.jar' \
        LoadClient /tmp/load.properties load 1 /tmp/load.tsv
---
# A distributed worker, whose connections stay open. A loop appends numbers to /tmp/in until /tmp/stop exists.
apiVersion: v1
kind: Pod
metadata:
  name: connect
  namespace: applications
  annotations: {kraftlet.dev/client: clients/events}
spec:
  serviceAccountName: connect
  automountServiceAccountToken: false
  restartPolicy: Never
  securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
  volumes:
  - {name: jars, persistentVolumeClaim: {claimName: connect-jars, readOnly: true}}
  containers:
  - name: connect
    image: localhost/apache/kafka:4.4.0
    imagePullPolicy: Never
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    volumeMounts:
    - {name: jars, mountPath: /connect, readOnly: true}
    command: [bash, -ec]
    args:
    - |
      busybox cat /run/kraftlet-client/connect.properties - > /tmp/worker.properties <<END
      group.id=connect
      key.converter=org.apache.kafka.connect.storage.StringConverter
      value.converter=org.apache.kafka.connect.storage.StringConverter
      config.storage.topic=connect-configs
      config.storage.replication.factor=-1
      offset.storage.topic=connect-offsets
      offset.storage.replication.factor=-1
      offset.storage.partitions=1
      status.storage.topic=connect-status
      status.storage.replication.factor=-1
      status.storage.partitions=1
      offset.flush.interval.ms=5000
      plugin.discovery=service_load
      END
      while [ ! -e /tmp/stop ]; do echo $((++number)); busybox sleep 1; done > /tmp/in &
      exec java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dkeystore.pkcs12.keyPbeIterationCount=1 \
        -Dlog4j2.configurationFile=/opt/kafka/config/log4j2.properties \
        -cp '/connect/*:/run/kraftlet-client/ssl-engine.jar' \
        org.apache.kafka.connect.cli.ConnectDistributed /tmp/worker.properties
---
# The settings do not allow its service account.
apiVersion: v1
kind: Pod
metadata:
  name: stranger
  namespace: applications
  annotations: {kraftlet.dev/client: clients/events}
spec:
  serviceAccountName: stranger
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: stranger
    image: localhost/apache/kafka:4.4.0
    imagePullPolicy: Never
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    command: [busybox, sleep, "3600"]
