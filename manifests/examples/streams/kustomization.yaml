apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- streams.yaml
# A change of the file restarts the pods.
configMapGenerator:
- name: count
  files: [streams.properties]
