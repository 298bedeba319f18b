apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- connect.yaml
# A change of the file restarts the workers.
configMapGenerator:
- name: connect
  files: [worker.properties]
