{{- /* Refuses what the schema cannot check. This file renders no object. */ -}}
{{- if ne .Release.Namespace "kraftlet-system" }}
  {{- fail "kraftlet runs in the namespace kraftlet-system; want --namespace kraftlet-system" }}
{{- end }}

{{- if eq (toString .Values.enabled) "false" }}
  {{- fail (printf "enabled: false has no effect by itself; want \"condition: %s.enabled\" at the dependency in the parent's Chart.yaml" .Chart.Name) }}
{{- end }}

{{- $image := include "kraftlet.image" . }}
{{- $registry := `(([A-Za-z0-9.-]+|\[[0-9A-Fa-f:]+\])(:[0-9]+)?/)?` }}
{{- $repository := `[a-z0-9][a-z0-9._-]*(/[a-z0-9][a-z0-9._-]*)*` }}
{{- $version := `(:\w[\w.-]{0,127})?(@sha(256|384|512):[0-9a-f]{64,128})?` }}
{{- if not (regexMatch (print "^" $registry $repository $version "$") $image) }}
  {{- fail (printf "the values give the image %q; want [REGISTRY/]REPOSITORY[:TAG][@sha256:DIGEST]" $image) }}
{{- end }}

{{- if not .Values.signer }}
  {{- if .Values.allowedNames }}
    {{- fail "allowedNames has no effect without the signer; want signer: true" }}
  {{- end }}
  {{- range $key, $value := .Values.signing }}
    {{- if $value }}
      {{- fail (printf "signing.%s has no effect without the signer; want signer: true" $key) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range $cluster, $names := .Values.allowedNames }}
  {{- if not (regexMatch `^[a-z0-9-]+\.[a-z0-9.-]+$` $cluster) }}
    {{- fail (printf "allowedNames has the key %q; want NAMESPACE.CLUSTER" $cluster) }}
  {{- end }}
  {{- range $names }}
    {{- if not (regexMatch `^([\w.@-]+|[0-9A-Fa-f.]*(:[0-9A-Fa-f.]*){2,})$` .) }}
      {{- fail (printf "allowedNames has the name %q; want one name or address without a port, or .DOMAIN for all names below it" .) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $webhook := .Values.webhook | default dict }}
{{- $injector := "inject-ca" }}
{{- $ownKeys := keys ($webhook.annotations | default dict) | join " " }}
{{- $commonKeys := keys (.Values.commonAnnotations | default dict) | join " " }}
{{- if and $webhook.certificateSecret (not (contains $injector (print $ownKeys $commonKeys))) }}
  {{- fail "with webhook.certificateSecret, the API server gets no CA from the webhook; want cert-manager.io/inject-ca-from or service.beta.openshift.io/inject-cabundle in webhook.annotations" }}
{{- end }}
{{- if and (contains $injector $ownKeys) (not $webhook.certificateSecret) }}
  {{- fail "webhook.annotations lets another tool replace the CA of the webhook's own certificate; want webhook.certificateSecret too" }}
{{- end }}

{{- if $webhook.hostNetwork }}
  {{- if eq (include "kraftlet.webhookPort" .) "10250" }}
    {{- fail "with webhook.hostNetwork, the port 10250 is that of the kubelet; want another webhook.port" }}
  {{- end }}
  {{- $label := "pod-security.kubernetes.io/enforce" }}
  {{- $level := lookup "v1" "Namespace" "" "kraftlet-system" | dig "metadata" "labels" $label "privileged" }}
  {{- if ne $level "privileged" }}
    {{- fail (printf "the level %s of kraftlet-system forbids webhook.hostNetwork; want kubectl label namespace kraftlet-system --overwrite %s=privileged" $level $label) }}
  {{- end }}
{{- end }}
