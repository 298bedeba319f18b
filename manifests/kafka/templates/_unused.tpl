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
    {{- include "kraftlet.kafka.unusedDisks" (dict "settings" $.Values.settings "pool" .) }}
  {{- end }}
  {{- if not .Values.networkPolicy.enabled }}
    {{- if or .Values.networkPolicy.clients .Values.networkPolicy.extraIngress (ne (toString .Values.metrics.namespace) "monitoring") }}
networkPolicy.clients, networkPolicy.extraIngress and metrics.namespace, without networkPolicy.enabled
    {{- end }}
  {{- else if and .Values.external.listener (ne (toString .Values.external.type) "ClusterIP") }}
    {{- include "kraftlet.kafka.closedExternalPort" . }}
  {{- end }}
  {{- if and .Values.metrics.jmxFrom (not .Values.metrics.jmx) }}
metrics.jmxFrom, without metrics.jmx
  {{- end }}
  {{- if and (.Values.metrics.podMonitor).labels (not .Values.metrics.podMonitor.enabled) }}
metrics.podMonitor.labels, without metrics.podMonitor.enabled
  {{- end }}
  {{- with .Values.external }}
    {{- if and (or (ne (int .firstNodePort) 30100) .lastNodePort) (not (and .listener (eq .type "NodePort"))) }}
external.firstNodePort and external.lastNodePort, without node ports
    {{- end }}
  {{- end }}
  {{- with $broker := include "kraftlet.kafka.externalBrokers" . | fromJsonArray | first }}
    {{- range $key, $text := $.Values.external.annotations }}
      {{- with include "kraftlet.kafka.expand" (dict "text" $text "broker" $broker) | regexFind `\{[-+*/% \w]*[A-Za-z][-+*/% \w]*\}` }}
{{ . }} in external.annotations.{{ $key }}, which stays as it is; want {pod}, {ordinal}, {nodeId}, or a sum such as {41+ordinal}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- if and .Values.image.registry (.Values.global).imageRegistry }}
image.registry, beside global.imageRegistry
  {{- end }}
  {{- if and .Values.nameOverride .Values.fullnameOverride }}
nameOverride, beside fullnameOverride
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
  {{- range .pool.topologySpreadConstraints }}
    {{- if not (hasKey . "labelSelector") }}
topologySpreadConstraints, without a labelSelector such as {matchLabels: {pool: {{ $.pool.statefulSet -}} }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* The selectors of a NetworkPolicy match only pods. */ -}}
{{- define "kraftlet.kafka.closedExternalPort" }}
  {{- $port := int (include "kraftlet.kafka.externalListener" . | fromJson).port }}
  {{- $isOpen := false }}
  {{- range append (.Values.networkPolicy.extraIngress | default list) (dict "from" .Values.networkPolicy.clients) }}
    {{- $hasPort := empty .ports }}
    {{- range .ports }}
      {{- if or (not .port) (and (le (int .port) $port) (le $port (int (.endPort | default .port)))) }}{{ $hasPort = true }}{{ end }}
    {{- end }}
    {{- $hasAddresses := empty .from }}
    {{- range .from }}
      {{- if .ipBlock }}{{ $hasAddresses = true }}{{ end }}
    {{- end }}
    {{- if and $hasPort $hasAddresses }}{{ $isOpen = true }}{{ end }}
  {{- end }}
  {{- if not $isOpen }}
external.listener, for clients outside Kubernetes, because networkPolicy.clients admits only pods to port {{ $port }}; add an ipBlock there
  {{- end }}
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
