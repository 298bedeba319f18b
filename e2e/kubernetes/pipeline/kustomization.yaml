# The examples for Connect and Streams, for e2e/src/cases/kubernetes/pipeline.rs. The stand-in for Kafka's image has neither
# program, so a volume has their jars and the connector's file. The case sets the folder of that volume.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../manifests/examples/connect
- ../../../manifests/examples/streams
- volume.yaml
images:
- {name: apache/kafka, newName: localhost/apache/kafka}
- {name: registry.example.com/count, newName: localhost/apache/kafka, newTag: 4.4.0}
patches:
- target: {kind: Deployment}
  patch: |
    - {op: add, path: /spec/template/spec/volumes/-, value: {name: files, persistentVolumeClaim: {claimName: pipeline}}}
    - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: files, mountPath: /app, subPath: app}}
    - {op: add, path: /spec/template/spec/containers/0/imagePullPolicy, value: Never}
- patch: |
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: connect}
    spec:
      template:
        spec:
          containers:
          - name: connect
            volumeMounts:
            - {name: files, mountPath: /data, subPath: data}
            - {name: files, mountPath: /opt/connectors, subPath: connectors}
            - {name: files, mountPath: /opt/kafka/bin/connect-distributed.sh, subPath: connect-distributed.sh}
            - {name: files, mountPath: /bin/cat, subPath: busybox}
- patch: |
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: count}
    spec:
      template:
        spec:
          containers:
          - name: count
            env:
            - name: JDK_JAVA_OPTIONS
              value: -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dlog4j2.configurationFile=/opt/kafka/config/log4j2.properties
