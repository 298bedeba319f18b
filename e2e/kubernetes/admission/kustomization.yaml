# The example `combined` with the image of the tests, without claims, and with the certificate in the Secret `node`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../manifests/examples/combined
images:
- {name: apache/kafka, newName: localhost/apache/kafka}
patches:
- target: {kind: StatefulSet}
  patch: |
    - {op: remove, path: /spec/volumeClaimTemplates}
    - {op: add, path: /spec/template/spec/volumes, value: [{name: data, emptyDir: {}}]}
    - {op: add, path: /spec/template/spec/containers/0/imagePullPolicy, value: Never}
    - {op: add, path: /spec/template/metadata/annotations/kraftlet.dev~1secrets, value: node}
- patch: |
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: events}
    data:
      cluster.yaml: |
        apiVersion: kraftlet.dev/v1
        kind: KafkaCluster
        name: events
        clusterId: q0vKzSbHQm6oXGrJv8mYmA
        kafkaVersion: 4.4.0
        formed: false
        pools:
        - {statefulSet: events, roles: [broker, controller], replicas: 3}
        certificates:
          node:
            source:
              secret: {name: node}
