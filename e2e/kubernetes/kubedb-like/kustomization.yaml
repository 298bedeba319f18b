# manifests/examples/attach with the parts that KubeDB adds: a Service, and an init container that configures Kafka.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../manifests/examples/attach
- service.yaml
patches:
- path: owner.yaml
configMapGenerator:
- name: events-config
  files: [configure.sh]
  options: {disableNameSuffixHash: true}
secretGenerator:
- name: events-auth
  literals: [username=admin, password=test]
  options: {disableNameSuffixHash: true}
