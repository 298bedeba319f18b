{{- /* Refuses what the schema cannot check. This file renders no object. */ -}}
{{- if ne .Release.Namespace "kraftlet-system" }}
  {{- fail "kraftlet must run in the namespace kraftlet-system: use --namespace kraftlet-system" }}
{{- end }}

{{- if eq (toString .Values.enabled) "false" }}
  {{- fail (printf "enabled: false has no effect by itself: add \"condition: %s.enabled\" to the dependency in the parent's Chart.yaml" .Chart.Name) }}
{{- end }}

{{- $image := include "kraftlet.image" . }}
{{- $registry := `(([A-Za-z0-9.-]+|\[[0-9A-Fa-f:]+\])(:[0-9]+)?/)?` }}
{{- $repository := `[a-z0-9][a-z0-9._-]*(/[a-z0-9][a-z0-9._-]*)*` }}
{{- $version := `(:\w[\w.-]{0,127})?(@sha(256|384|512):[0-9a-f]{64,128})?` }}
{{- if not (regexMatch (print "^" $registry $repository $version "$") $image) }}
  {{- fail (printf "the values result in the image %q, expected [REGISTRY/]REPOSITORY[:TAG][@sha256:DIGEST]" $image) }}
{{- end }}

{{- if not .Values.signer }}
  {{- if .Values.allowedNames }}
    {{- fail "allowedNames has no effect without the signer: set signer: true" }}
  {{- end }}
  {{- range $key, $value := .Values.signing }}
    {{- if $value }}
      {{- fail (printf "signing.%s has no effect without the signer: set signer: true" $key) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range $cluster, $names := .Values.allowedNames }}
  {{- if not (regexMatch `^[a-z0-9-]+\.[a-z0-9.-]+$` $cluster) }}
    {{- fail (printf "allowedNames has the key %q, expected NAMESPACE.CLUSTER" $cluster) }}
  {{- end }}
  {{- range $names }}
    {{- if not (regexMatch `^([\w.@-]+|[0-9A-Fa-f.]*(:[0-9A-Fa-f.]*){2,})$` .) }}
      {{- fail (printf "allowedNames has the name %q, expected one name or address without a port, or .DOMAIN for all names below it" .) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $webhook := .Values.webhook | default dict }}
{{- $injector := "inject-ca" }}
{{- $ownKeys := keys ($webhook.annotations | default dict) | join " " }}
{{- $commonKeys := keys (.Values.commonAnnotations | default dict) | join " " }}
{{- if and $webhook.certificateSecret (not (contains $injector (print $ownKeys $commonKeys))) }}
  {{- fail "with webhook.certificateSecret, the API server gets no CA from the webhook: add cert-manager.io/inject-ca-from or service.beta.openshift.io/inject-cabundle to webhook.annotations" }}
{{- end }}
{{- if and (contains $injector $ownKeys) (not $webhook.certificateSecret) }}
  {{- fail "webhook.annotations lets another tool replace the CA of the webhook's own certificate: set webhook.certificateSecret too" }}
{{- end }}

{{- if $webhook.hostNetwork }}
  {{- if eq (include "kraftlet.webhookPort" .) "10250" }}
    {{- fail "with webhook.hostNetwork, port 10250 conflicts with the kubelet: choose a different webhook.port" }}
  {{- end }}
  {{- $label := "pod-security.kubernetes.io/enforce" }}
  {{- $level := lookup "v1" "Namespace" "" "kraftlet-system" | dig "metadata" "labels" $label "privileged" }}
  {{- if ne $level "privileged" }}
    {{- fail (printf "the Pod Security level %s of kraftlet-system forbids webhook.hostNetwork: run kubectl label namespace kraftlet-system --overwrite %s=privileged" $level $label) }}
  {{- end }}
{{- end }}
