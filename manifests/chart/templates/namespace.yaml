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
{{- end }}
{{- end }}

{{- define "kraftlet.caNamespace" }}
labels:
  pod-security.kubernetes.io/enforce: restricted
# Neither Helm nor Argo CD nor Flux may delete it.
annotations:
  helm.sh/resource-policy: keep
  argocd.argoproj.io/sync-options: Prune=false,Delete=false
  kustomize.toolkit.fluxcd.io/prune: disabled
{{- end }}
