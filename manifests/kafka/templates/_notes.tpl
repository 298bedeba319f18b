{{- /* The parts of NOTES.txt about addresses and names. */ -}}

{{- define "kraftlet.kafka.externalNotes" }}
  {{- with $listener := include "kraftlet.kafka.externalListener" . | fromJson }}
    {{- range include "kraftlet.kafka.externalAddresses" $ | fromJsonArray }}
      {{- if not .pool }}
        {{- $host := contains ":" .host | ternary (trimAll "[]" .host | printf "[%s]") .host }}
        {{- $host = .isOfMachine | ternary "<any machine with a broker>" $host }}

Bootstrap address outside Kubernetes: {{ $host }}:{{ eq $.external.type "NodePort" | ternary .nodePort .port }} (listener {{ $listener.name }})
      {{- end }}
    {{- end }}
    {{- $protocol := .securityProtocol | default "SSL" }}
    {{- $isAnonymous := or (eq $protocol "PLAINTEXT") (and (eq $protocol "SSL") (ne (.clientAuth | default "required") "required")) }}
    {{- if and $isAnonymous (eq (toString $.Values.settings.authorizer) "none") }}

Warning: listener {{ .name }} is exposed without authentication or an authorizer. Every client that reaches it can read and delete all topics.
    {{- end }}
  {{- end }}
{{- end }}

{{- /* The names of each certificate, and those for which the signer needs a permission. */ -}}
{{- define "kraftlet.kafka.certificateNotes" }}
  {{- $settings := include "kraftlet.kafka.settings" . | fromJson }}
  {{- $toPermit := list }}
  {{- $ownService := printf `^([^.]+\.)?%s(-bootstrap)?\.%s\.svc` $settings.name $.Release.Namespace }}
  {{- range $name, $certificate := $settings.certificates }}
    {{- with include "kraftlet.kafka.certificateNames" (dict "root" $ "settings" $settings "certificate" $name) | fromJsonArray }}

The certificate "{{ $name }}" {{ if or $certificate.source.secret $certificate.source.mounted }}must contain{{ else }}is requested for{{ end }} these names:
      {{- $isFromSigner := or (hasKey $certificate.source "signer") (hasKey $certificate.source "podCertificate") }}
      {{- range . }}
  {{ . }}
        {{- $isOtherService := and (contains ".svc" .) (not (regexMatch $ownService .)) }}
        {{- if and $isFromSigner (ne (nospace .) "{hostIp}") (or $isOtherService (include "kraftlet.kafka.isOutside" (list $ .))) }}
          {{- $toPermit = append $toPermit (contains "{" . | ternary ".DOMAIN" .) }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- with $toPermit }}

The pods will not start until the signer permits their external names. Add the names, or .DOMAIN for all names below a domain, to the values of the kraftlet chart:
  allowedNames: {"{{ $.Release.Namespace }}.{{ $settings.name }}": {{ uniq . | toJson }}}
  {{- end }}
{{- end }}

{{- /* The names under which nodes and clients reach the listeners with .certificate. A wildcard stands for the pods' own names. */ -}}
{{- define "kraftlet.kafka.certificateNames" }}
  {{- $settings := .settings }}
  {{- $common := dict "service" $settings.name "clusterDomain" ($settings.clusterDomain | default "cluster.local") }}
  {{- $names := list }}
  {{- range $settings.listeners }}
    {{- if and (contains "SSL" (.securityProtocol | default "SSL")) (eq (.certificate | default "node") $.certificate) }}
      {{- $host := .advertisedHost | default $settings.host | default "*.{service}.{namespace}.svc.{clusterDomain}" }}
      {{- $texts := prepend (dig $.certificate "names" list $settings.certificates) $host }}
      {{- if and (has "clients" .for) (not (and .advertisedHost (include "kraftlet.kafka.isOutside" (list $.root $host)))) }}
        {{- $texts = append $texts "{name}-bootstrap.{namespace}.svc.{clusterDomain}" }}
      {{- end }}

      {{- $nodes := include "kraftlet.kafka.nodes" (list $.root (has "controllers" .for | ternary "controller" "broker")) | fromJsonArray }}
      {{- range $text := $texts }}
        {{- range $nodes }}
          {{- $names = append $names (include "kraftlet.kafka.expand" (dict "text" $text "broker" (merge . $common))) }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- uniq $names | sortAlpha | toJson }}
{{- end }}
