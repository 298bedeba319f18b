{{- /* The number that a quantity such as 500m or 4Gi stands for. */ -}}
{{- define "kraftlet.kafka.quantity" }}
  {{- $factors := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 }}
  {{- $unit := regexFind "[a-zA-Z]*$" (toString .) }}
  {{- mulf (toString . | trimSuffix $unit) (get $factors $unit) }}
{{- end }}

{{- /* A template cannot tell a default from a value that the user has written. */}}
{{- $written := pick .Values "resources" }}
{{- if ne (toString .Values.cpu) "500m" }}{{ $_ := set $written "cpu" .Values.cpu }}{{ end }}
{{- if ne (toString .Values.memory) "4Gi" }}{{ $_ := set $written "memory" .Values.memory }}{{ end }}
{{- range append .Values.pools $written }}
  {{- if and .cpu ((.resources).requests).cpu }}
    {{- fail "cpu has no effect when resources.requests.cpu is set: remove one of them" }}
  {{- end }}
  {{- if and .memory (or ((.resources).requests).memory ((.resources).limits).memory) }}
    {{- fail "memory has no effect when resources also sets memory: remove one of them" }}
  {{- end }}
{{- end }}

{{- range $pool := include "kraftlet.kafka.pools" . | fromJsonArray }}
  {{- if not (.resources.limits).memory }}
    {{- fail (printf "%s has no memory limit, but its heap is sized as half of that limit: set memory or resources.limits.memory" .statefulSet) }}
  {{- end }}
  {{- range $resource, $limit := .resources.limits }}
    {{- $request := get $pool.resources.requests $resource | default 0 }}
    {{- if gt (include "kraftlet.kafka.quantity" $request | float64) (include "kraftlet.kafka.quantity" $limit | float64) }}
      {{- fail (printf "%s requests %v of %s, expected at most resources.limits.%s, which is %v" $pool.statefulSet $request $resource $resource $limit) }}
    {{- end }}
  {{- end }}
{{- end }}
