# The annotations keep Helm, Argo CD and Flux from deleting a namespace with its CAs. The first release kept the CAs in this namespace.
apiVersion: v1
kind: Namespace
metadata:
  name: kraftlet-system
  labels:
    pod-security.kubernetes.io/enforce: restricted
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
---
# Contains only the private keys of the clusters' CAs. It is a separate namespace, because with permission to create Secrets the
# signer could otherwise create tokens for the service accounts of kraftlet-system.
apiVersion: v1
kind: Namespace
metadata:
  name: kraftlet-ca
  labels:
    pod-security.kubernetes.io/enforce: restricted
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
