{{- /* The pools as JSON. Each has all values, and the name of its StatefulSet. */ -}}
{{- define "kraftlet.kafka.pools" }}
  {{- $pools := list }}
  {{- range .Values.pools }}
    {{- $pool := omit $.Values "settings" "pools" "global" }}
    {{- range $key, $own := . }}{{ $_ := set $pool $key $own }}{{ end }}
    {{- $resources := mergeOverwrite (include "kraftlet.kafka.resources" $.Values | fromJson) (include "kraftlet.kafka.resources" . | fromJson) }}
    {{- $_ := set $pool "resources" $resources }}
    {{- $_ := set $pool "statefulSet" (list (include "kraftlet.kafka.fullname" $) .name | compact | join "-") }}
    {{- $pools = append $pools $pool }}
  {{- end }}
  {{- toJson $pools }}
{{- end }}

{{- /* `resources`, `cpu` and `memory` of the values or of a pool, as the resources of a container in JSON. */ -}}
{{- define "kraftlet.kafka.resources" }}
  {{- $resources := deepCopy (.resources | default dict) }}
  {{- with coalesce ($resources.limits).memory ($resources.requests).memory .memory }}
    {{- $resources = merge $resources (dict "requests" (dict "memory" .) "limits" (dict "memory" .)) }}
  {{- end }}
  {{- with .cpu }}
    {{- $resources = merge $resources (dict "requests" (dict "cpu" (toString .))) }}
  {{- end }}
  {{- toJson $resources }}
{{- end }}
