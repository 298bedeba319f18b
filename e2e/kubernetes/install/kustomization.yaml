# manifests/install with the images of e2e/src/kubernetes/images.rs.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../manifests/install
images:
- {name: kraftlet, newName: localhost/kraftlet, newTag: test}
patches:
- target: {kind: Deployment, name: kraftlet-webhook}
  patch: |
    - {op: replace, path: /spec/template/spec/containers/0/env/0/value, value: "localhost/kraftlet:test"}
- target: {kind: Deployment}
  patch: |
    - {op: add, path: /spec/template/spec/containers/0/imagePullPolicy, value: Never}
