{{- /* What the other templates derive from the values. A template can only return text, so most of these return JSON.
After helm upgrade --reuse-values, any value that an earlier chart did not have is missing. */ -}}

{{- /* The whole settings. */ -}}
{{- define "kraftlet.kafka.settings" }}
  {{- $name := include "kraftlet.kafka.fullname" . }}
  {{- $pools := list }}
  {{- range include "kraftlet.kafka.pools" . | fromJsonArray }}
    {{- $pools = append $pools (pick . "statefulSet" "roles" "replicas" "nodeIds" "rack") }}
  {{- end }}
  {{- $settings := merge (deepCopy .Values.settings) (fromYaml "{certificates: {node: {}}, quorum: {type: dynamic}}") }}
  {{- range $settings.certificates }}
    {{- if not .source }}{{ $_ := set . "source" (dict "signer" dict) }}{{ end }}
  {{- end }}
  {{- $_ := set $settings "apiVersion" "kraftlet.dev/v1" }}
  {{- $_ := set $settings "kind" "KafkaCluster" }}
  {{- $_ := set $settings "name" $name }}
  {{- $_ := set $settings "bootstrapService" (print $name "-bootstrap") }}
  {{- $_ := set $settings "pools" $pools }}
  {{- $_ := set $settings "listeners" (include "kraftlet.kafka.listeners" . | fromJsonArray) }}
  {{- toJson $settings }}
{{- end }}

{{- /* The revisions of all pools, separated by commas. */ -}}
{{- define "kraftlet.kafka.revisions" }}
  {{- $settings := include "kraftlet.kafka.settings" . | fromJson }}
  {{- range $index, $pool := $settings.pools }}
    {{- if $index }},{{ end }}
    {{- include "kraftlet.kafka.revision" (dict "files" $.Files "settings" $settings "pool" $pool) }}
  {{- end }}
{{- end }}

{{- define "kraftlet.kafka.listeners" }}
  {{- concat .Values.settings.listeners (.Values.extraListeners | default list) | default list | toJson }}
{{- end }}

{{- /* The listeners for clients, as the ports of a Service. */ -}}
{{- define "kraftlet.kafka.clientPorts" }}
  {{- $ports := list }}
  {{- range include "kraftlet.kafka.listeners" . | fromJsonArray }}
    {{- if has "clients" .for }}
      {{- $ports = append $ports (dict "name" (include "kraftlet.kafka.portName" .name) "port" .port) }}
    {{- end }}
  {{- end }}
  {{- toJson $ports }}
{{- end }}

{{- /* The listener that external.listener names. It is empty if there is none. */ -}}
{{- define "kraftlet.kafka.externalListener" }}
  {{- $wanted := include "kraftlet.kafka.portName" (.Values.external.listener | default "") }}
  {{- $found := dict }}
  {{- range include "kraftlet.kafka.listeners" . | fromJsonArray }}
    {{- if and (eq (include "kraftlet.kafka.portName" .name) $wanted) (has "clients" .for) }}{{ $found = . }}{{ end }}
  {{- end }}
  {{- toJson $found }}
{{- end }}

{{- /* The brokers that get an external Service. The keys of each are variables of the settings' templates. */ -}}
{{- define "kraftlet.kafka.externalBrokers" }}
  {{- $brokers := list }}
  {{- range $pool := include "kraftlet.kafka.pools" . | fromJsonArray }}
    {{- if and $.Values.external.listener (has "broker" .roles) }}
      {{- range $ordinal := until (int .replicas) }}
        {{- $pod := print $pool.statefulSet "-" $ordinal }}
        {{- $nodeId := add (dig "nodeIds" "first" 0 $pool) $ordinal | toString }}
        {{- $broker := dict "pod" $pod "statefulSet" $pool.statefulSet "ordinal" (toString $ordinal) "nodeId" $nodeId }}
        {{- $brokers = append $brokers (merge $broker (dict "name" (include "kraftlet.kafka.fullname" $) "namespace" $.Release.Namespace)) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- toJson $brokers }}
{{- end }}

{{- /* .text, in which the variables of .broker are replaced and sums are calculated. Other braces, as those of JSON, remain. */ -}}
{{- define "kraftlet.kafka.expand" }}
  {{- $text := .text }}
  {{- range $variable, $value := .broker }}{{ $text = regexReplaceAllLiteral (printf `\{ *%s *\}` $variable) $text $value }}{{ end }}
  {{- $factor := ` *([0-9]+|ordinal|nodeId) *` }}
  {{- range regexFindAll (printf `\{ *[-+]?%s([-+*]%s)*\}` $factor $factor) $text -1 }}
    {{- if regexMatch "ordinal|nodeId" . }}
      {{- $sum := trimAll "{}" . | nospace | replace "ordinal" $.broker.ordinal | replace "nodeId" $.broker.nodeId }}
      {{- $text = replace . (include "kraftlet.kafka.calculate" $sum) $text }}
    {{- end }}
  {{- end }}
  {{- $text }}
{{- end }}

{{- /* The value of a sum of products, such as 41+2*10-1. */ -}}
{{- define "kraftlet.kafka.calculate" }}
  {{- $sum := 0 }}
  {{- range replace "-" "+-" . | splitList "+" | compact }}
    {{- $product := 1 }}
    {{- range splitList "*" . }}{{ $product = mul $product (atoi .) }}{{ end }}
    {{- $sum = add $sum $product }}
  {{- end }}
  {{- $sum }}
{{- end }}
