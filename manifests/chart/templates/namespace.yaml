{{- /* Helm refuses an object that it does not own, so a namespace that was made in another way is left as it is. */ -}}
{{- if ne (toString .Values.createCaNamespace) "false" }}
{{- $found := lookup "v1" "Namespace" "" "kraftlet-ca" }}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $found }}
{{- $manager := dig "metadata" "labels" "app.kubernetes.io/managed-by" "" $found }}
{{- $isOwned := and (eq $release .Release.Name) (eq $manager "Helm") }}
{{- /* It stays in the release without the signer too, because helm rollback fails for a kept object that has left the release. */}}
{{- if or $isOwned (and .Values.signer (not $found)) }}
# Contains only the private keys of the clusters' CAs.
apiVersion: v1
kind: Namespace
metadata:
  name: kraftlet-ca
  {{- include "kraftlet.metadataWith" (merge (dict "root" .) (include "kraftlet.caNamespace" . | fromYaml)) | nindent 2 }}
---
{{- end }}
{{- end }}
{{- /* It follows the namespace in this file, so that kubectl also reaches it later in the output of --output-dir. */}}
# kubectl ignores the annotations that make other tools keep the namespace. No value removes this policy, because a value that
# removes the namespace from the manifests makes `kubectl apply --prune` delete it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kraftlet-ca
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [namespaces]
      resourceNames: [kraftlet-ca]
  validations:
  - expression: "false"
    reason: Forbidden
    message: >-
      the namespace kraftlet-ca holds the CAs of all Kafka clusters, and is kept until kraftlet is uninstalled.
      If kubectl prunes it, remove the label that --prune selects from the namespace.
      If this command also deletes kraftlet's manifests, it removes this policy, and REPEATING IT DELETES THE CAs.
      First back them up (docs/how-to/back-up-and-restore.md#back-up)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kraftlet-ca
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  policyName: kraftlet-ca
  validationActions: [Deny]

{{- define "kraftlet.caNamespace" }}
labels:
  pod-security.kubernetes.io/enforce: restricted
# Neither Helm nor Argo CD nor Flux may delete it.
annotations:
  helm.sh/resource-policy: keep
  argocd.argoproj.io/sync-options: Prune=false,Delete=false
  kustomize.toolkit.fluxcd.io/prune: disabled
{{- end }}
