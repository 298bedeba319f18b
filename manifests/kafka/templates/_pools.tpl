{{- /* The pools as JSON. Each has all values, and the name of its StatefulSet. values.yaml describes which values are merged. */ -}}
{{- define "kafka.pools" }}
  {{- $mergedMaps := list "nodeSelector" "podLabels" "podAnnotations" "annotations" "podSecurityContext" "securityContext" }}
  {{- $mergeKeys := dict "env" "name" "volumes" "name" "volumeMounts" "mountPath" }}
  {{- $pools := list }}
  {{- range .Values.pools }}
    {{- $pool := omit $.Values "settings" "pools" "global" | deepCopy }}
    {{- range $key, $own := . }}
      {{- $common := get $pool $key }}
      {{- if and $own (has $key $mergedMaps) }}
        {{- $own = mergeOverwrite $common $own }}
      {{- else if and $own (hasKey $mergeKeys $key) }}
        {{- $own = include "kafka.mergeLists" (dict "common" $common "own" $own "key" (get $mergeKeys $key)) | fromJsonArray }}
      {{- end }}
      {{- $_ := set $pool $key $own }}
    {{- end }}
    {{- $resources := mergeOverwrite (include "kafka.resources" $.Values | fromJson) (include "kafka.resources" . | fromJson) }}
    {{- $_ := set $pool "resources" $resources }}
    {{- $_ := set $pool "statefulSet" (list (include "kafka.fullname" $) .name | compact | join "-") }}
    {{- $pools = append $pools $pool }}
  {{- end }}
  {{- toJson $pools }}
{{- end }}

{{- /* The items of .common whose .key is in no item of .own, and then those of .own. */ -}}
{{- define "kafka.mergeLists" }}
  {{- $replaced := list }}
  {{- range .own }}{{ $replaced = append $replaced (get . $.key) }}{{ end }}
  {{- $kept := list }}
  {{- range .common }}
    {{- if not (has (get . $.key) $replaced) }}{{ $kept = append $kept . }}{{ end }}
  {{- end }}
  {{- concat $kept .own | toJson }}
{{- end }}

{{- /* `resources`, `cpu` and `memory` of the values or of a pool, as the resources of a container in JSON. */ -}}
{{- define "kafka.resources" }}
  {{- $resources := deepCopy (.resources | default dict) }}
  {{- with coalesce ($resources.limits).memory ($resources.requests).memory .memory }}
    {{- $resources = merge $resources (dict "requests" (dict "memory" .) "limits" (dict "memory" .)) }}
  {{- end }}
  {{- with .cpu }}
    {{- $resources = merge $resources (dict "requests" (dict "cpu" (toString .))) }}
  {{- end }}
  {{- toJson $resources }}
{{- end }}
