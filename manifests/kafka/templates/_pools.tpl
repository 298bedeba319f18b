{{- /* The pools as JSON. Each has all values, and the name of its StatefulSet. */ -}}
{{- define "kraftlet.kafka.pools" }}
  {{- $pools := list }}
  {{- range .Values.pools }}
    {{- $pool := omit $.Values "settings" "pools" "global" }}
    {{- range $key, $own := . }}{{ $_ := set $pool $key $own }}{{ end }}
    {{- /* A key without entries is null in a pool, and Helm removes it from the common values. */}}
    {{- range list "nodeSelector" "podLabels" "podAnnotations" "annotations" "podSecurityContext" "securityContext" }}
      {{- $_ := set $pool . (get $pool . | default dict) }}
    {{- end }}
    {{- $_ := set $pool "agentResources" (include "kraftlet.kafka.withoutNulls" $pool.agentResources | fromJson) }}
    {{- $resources := mergeOverwrite (include "kraftlet.kafka.resources" $.Values | fromJson) (include "kraftlet.kafka.resources" . | fromJson) }}
    {{- $_ := set $pool "resources" $resources }}
    {{- $_ := set $pool "statefulSet" (list (include "kraftlet.kafka.fullname" $) .name | compact | join "-") }}
    {{- $pools = append $pools $pool }}
  {{- end }}
  {{- toJson $pools }}
{{- end }}

{{- /* `resources`, `cpu` and `memory` of the values or of a pool, as the resources of a container in JSON. */ -}}
{{- define "kraftlet.kafka.resources" }}
  {{- $resources := include "kraftlet.kafka.withoutNulls" .resources | fromJson }}
  {{- with coalesce ($resources.limits).memory ($resources.requests).memory .memory }}
    {{- $resources = merge $resources (dict "requests" (dict "memory" .) "limits" (dict "memory" .)) }}
  {{- end }}
  {{- with .cpu }}
    {{- $resources = merge $resources (dict "requests" (dict "cpu" (toString .))) }}
  {{- end }}
  {{- toJson $resources }}
{{- end }}

{{- /* A map as JSON, without its keys that are null. */ -}}
{{- define "kraftlet.kafka.withoutNulls" }}
  {{- $map := dict }}
  {{- range $key, $value := . }}
    {{- if not (kindIs "invalid" $value) }}{{ $_ := set $map $key $value }}{{ end }}
  {{- end }}
  {{- toJson $map }}
{{- end }}
