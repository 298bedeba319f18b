# All objects except the namespaces, for kustomize. manifests/generate.sh writes the other files of this folder.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
- pairs: {app.kubernetes.io/name: kraftlet}
  includeTemplates: true
resources:
- ca-policy.yaml
- priority-quota.yaml
- signer-rbac.yaml
- signer-policy.yaml
- signer.yaml
- webhook-rbac.yaml
- webhook-policy.yaml
- webhook.yaml
- webhook-configuration.yaml
