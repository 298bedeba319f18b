# Installs the webhook and the signer. Replace the repository with your copy of kraftlet's repository, and the image with yours.
# Deleting these objects, or their Kustomization, keeps the namespace kraftlet-ca with the CAs.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: kraftlet
  namespace: flux-system
spec:
  interval: 5m
  url: https://git.example.com/platform/kraftlet.git
  # The revision from which the image below was built; change them together. For a commit, write {commit: SHA}.
  ref: {tag: v0.11.0}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: kraftlet
  namespace: flux-system
spec:
  interval: 10m
  releaseName: kraftlet
  targetNamespace: kraftlet-system
  storageNamespace: kraftlet-system
  chart:
    spec:
      chart: manifests/chart
      sourceRef: {kind: GitRepository, name: kraftlet}
      # Otherwise Flux ignores a revision whose chart has the same version.
      reconcileStrategy: Revision
  install:
    createNamespace: true
  values:
    image: registry.example.com/kraftlet:0.11.0
