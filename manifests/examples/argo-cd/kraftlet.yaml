# Installs the webhook and the signer. Replace the repository with your copy of kraftlet's repository, and the image with yours.
# Deleting this Application keeps the namespace kraftlet-ca with the CAs.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: kraftlet
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.com/platform/kraftlet.git
    # The tag or commit from which the image below was built; change them together.
    targetRevision: v0.11.0
    path: manifests/chart
    helm:
      releaseName: kraftlet
      valuesObject:
        image: registry.example.com/kraftlet:0.11.0
        webhook:
          # AKS would change the selectors of the webhooks, and the Application would never be in sync.
          annotations: {admissions.enforcer/disabled: "true"}
  destination:
    server: https://kubernetes.default.svc
    namespace: kraftlet-system
  # GKE Autopilot extends the selectors of mutating webhooks. There, add:
  # ignoreDifferences:
  # - {group: admissionregistration.k8s.io, kind: MutatingWebhookConfiguration, jqPathExpressions: [".webhooks[].namespaceSelector"]}
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    # Do not add Replace=true. It would remove the CA that the webhook writes to its configurations.
    syncOptions: [CreateNamespace=true]
    managedNamespaceMetadata:
      labels: {pod-security.kubernetes.io/enforce: restricted}
