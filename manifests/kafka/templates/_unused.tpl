{{- /* A line for each value that has no effect, but may be meant that way, so that it is no error. A template cannot warn, so the
webhook and `kraftlet inject` do that from an annotation. */ -}}
{{- define "kraftlet.kafka.unusedValues" }}
  {{- range $key, $value := omit (.Values.global | default dict) "imageRegistry" "imagePullSecrets" }}
    {{- if and $value (regexMatch "(?i)storage|image|registry|label|annotation|selector|toleration|affinity|priority|clusterDomain" $key) }}
global.{{ $key }}, in this chart
    {{- end }}
  {{- end }}
  {{- range include "kraftlet.kafka.pools" . | fromJsonArray }}
    {{- include "kraftlet.kafka.unusedInPool" (dict "common" $.Values "pool" .) }}
    {{- include "kraftlet.kafka.unusedPlacement" (dict "root" $ "pool" .) }}
    {{- include "kraftlet.kafka.unusedDisks" (dict "settings" $.Values.settings "pool" .) }}
  {{- end }}
  {{- if not .Values.networkPolicy.enabled }}
    {{- if or .Values.networkPolicy.clients .Values.networkPolicy.extraIngress (ne (toString .Values.metrics.namespace) "monitoring") }}
networkPolicy.clients, networkPolicy.extraIngress and metrics.namespace, without networkPolicy.enabled
    {{- end }}
  {{- end }}
  {{- with .Values.networkPolicy }}
    {{- $hasOwnPorts := and (hasKey . "apiServerPorts") (ne (toJson .apiServerPorts) "[443,6443,8443,16443]") }}
    {{- if and (or .egress .extraEgress $hasOwnPorts) (not (and .enabled .egress)) }}
networkPolicy.extraEgress, apiServerPorts and the other rules for egress, without both networkPolicy.enabled and networkPolicy.egress
    {{- end }}
  {{- end }}
  {{- if and .Values.metrics.jmxFrom (not .Values.metrics.jmx) }}
metrics.jmxFrom, without metrics.jmx
  {{- end }}
  {{- if and (.Values.metrics.podMonitor).labels (not .Values.metrics.podMonitor.enabled) }}
metrics.podMonitor.labels, without metrics.podMonitor.enabled
  {{- end }}
  {{- if and (.Values.metrics.podMonitor).enabled (not .Values.metrics.jmx) }}
metrics.podMonitor, without metrics.jmx; the kraftlet chart has a PodMonitor for the agents
  {{- end }}
  {{- if and (.Values.serviceAccount).annotations (eq (toString .Values.serviceAccount.create) "false") }}
serviceAccount.annotations, without serviceAccount.create
  {{- end }}
  {{- include "kraftlet.kafka.forEachExternal" (list . "kraftlet.kafka.unusedExternal") }}
  {{- include "kraftlet.kafka.listenersWithoutService" . }}
  {{- if and .Values.image.registry (.Values.global).imageRegistry }}
image.registry, because global.imageRegistry overrides it
  {{- end }}
  {{- if and .Values.nameOverride .Values.fullnameOverride }}
nameOverride, because fullnameOverride overrides it
  {{- end }}
{{- end }}

{{- define "kraftlet.kafka.unusedInPool" }}
  {{- range $value := list "nodeSelector" "podLabels" "podAnnotations" "annotations" "podSecurityContext" "securityContext" }}
    {{- $own := get $.pool $value }}
    {{- range $key, $_ := get $.common $value | default dict }}
      {{- if and $own (not (hasKey $own $key)) }}
{{ $value }}.{{ $key }}, in {{ $.pool.statefulSet }}, whose own {{ $value }} replaces it; repeat it there, or move it to the other pools
      {{- end }}
    {{- end }}
    {{- if and (hasSuffix "Context" $value) (hasKey $own "enabled") }}
{{ $value }}.enabled, because the chart always sets that context
    {{- end }}
  {{- end }}
  {{- range $value := list "env" "volumes" "volumeMounts" "initContainers" "extraContainers" }}
    {{- $names := list }}
    {{- range get $.pool $value | default list }}{{ $names = append $names .name }}{{ end }}
    {{- range get $.common $value | default list }}
      {{- if and $names (not (has .name $names)) }}
{{ .name }} of {{ $value }}, in {{ $.pool.statefulSet }}, whose own {{ $value }} replaces it; repeat it there, or move it to the other pools
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Rules for placement replace the default ones. With the labels of another chart or operator, they select no pod. */ -}}
{{- define "kraftlet.kafka.unusedPlacement" }}
  {{- $labels := include "kraftlet.kafka.podLabels" . | fromYaml }}
  {{- /* The webhook adds this label. */}}
  {{- $_ := set $labels "kraftlet.dev/cluster" $labels.app }}
  {{- $want := printf "a labelSelector that selects its pods, such as {matchLabels: {pool: %s}}" .pool.statefulSet }}
  {{- range .pool.topologySpreadConstraints }}
    {{- if not (include "kraftlet.kafka.selects" (dict "selector" .labelSelector "labels" $labels)) }}
topologySpreadConstraints, in {{ $.pool.statefulSet }}, without {{ $want }}
    {{- end }}
  {{- end }}
  {{- with (.pool.affinity).podAntiAffinity }}
    {{- $terms := .requiredDuringSchedulingIgnoredDuringExecution | default list }}
    {{- range .preferredDuringSchedulingIgnoredDuringExecution }}{{ $terms = append $terms (.podAffinityTerm | default dict) }}{{ end }}
    {{- $selectsPool := false }}
    {{- range $terms }}
      {{- if include "kraftlet.kafka.selects" (dict "selector" .labelSelector "labels" $labels) }}{{ $selectsPool = true }}{{ end }}
    {{- end }}
    {{- if not $selectsPool }}
affinity.podAntiAffinity, for spreading {{ $.pool.statefulSet }} over machines, without {{ $want }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Prints "true" if .selector matches .labels. */ -}}
{{- define "kraftlet.kafka.selects" }}
  {{- $matches := kindIs "map" .selector }}
  {{- range $key, $value := (.selector).matchLabels }}
    {{- if ne (get $.labels $key) (toString $value) }}{{ $matches = false }}{{ end }}
  {{- end }}
  {{- range (.selector).matchExpressions }}
    {{- $isFound := and (hasKey $.labels .key) (or (not .values) (has (get $.labels .key) .values)) }}
    {{- if ne $isFound (has .operator (list "In" "Exists")) }}{{ $matches = false }}{{ end }}
  {{- end }}
  {{- if $matches }}true{{ end }}
{{- end }}

{{- /* The further claims that only Kafka mounts, at a path that no setting or variable names. */ -}}
{{- define "kraftlet.kafka.unusedDisks" }}
  {{- $logDirs := (.settings.storage).logDirs | default "/var/lib/kafka/data/log" }}
  {{- $configuration := list $logDirs .settings .pool.env | toJson }}
  {{- $used := list }}
  {{- range concat (.pool.initContainers | default list) (.pool.extraContainers | default list) }}
    {{- range .volumeMounts }}{{ $used = append $used .name }}{{ end }}
  {{- end }}
  {{- range .pool.volumeMounts }}
    {{- $path := clean .mountPath }}
    {{- $isOfImage := regexMatch "^/(tmp|etc|usr|var/log|opt/(bitnami/)?kafka/(logs|libs|config))(/|$)" $path }}
    {{- if or $isOfImage (regexMatch (printf `[^\w]%s[^-.\w]` (regexQuoteMeta $path)) $configuration) }}{{ $used = append $used .name }}{{ end }}
  {{- end }}
  {{- range .pool.extraVolumeClaimTemplates }}
    {{- if not (has .metadata.name $used) }}
{{ .metadata.name }} of extraVolumeClaimTemplates, in {{ $.pool.statefulSet }}, because no setting names its mount; add a folder in it to settings.storage.logDirs
    {{- end }}
  {{- end }}
{{- end }}
