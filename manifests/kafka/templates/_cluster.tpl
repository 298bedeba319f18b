{{- /* What the other templates derive from the values. A template can only return text, so most of these return JSON.
After helm upgrade --reuse-values, any value that an earlier chart did not have is missing. */ -}}

{{- /* The whole settings. */ -}}
{{- define "kraftlet.kafka.settings" }}
  {{- $name := include "kraftlet.kafka.fullname" . }}
  {{- $pools := list }}
  {{- range include "kraftlet.kafka.pools" . | fromJsonArray }}
    {{- $pools = append $pools (pick . "statefulSet" "roles" "replicas" "nodeIds" "rack") }}
  {{- end }}
  {{- $settings := deepCopy .Values.settings }}
  {{- $_ := set $settings "listeners" (include "kraftlet.kafka.listeners" . | fromJsonArray) }}
  {{- include "kraftlet.kafka.addTeams" (dict "settings" $settings "teams" (deepCopy (.Values.teams | default dict))) }}
  {{- include "kraftlet.kafka.checkTopicConfigs" $settings }}
  {{- include "kraftlet.kafka.removeNulls" $settings }}
  {{- $settings = merge $settings (fromYaml "{certificates: {node: {}}, quorum: {type: dynamic}}") }}
  {{- if hasKey $settings "clients" }}{{ $_ := set $settings.clients "allow" ($settings.clients.allow | default list) }}{{ end }}
  {{- range $settings.certificates }}
    {{- if not .source }}{{ $_ := set . "source" (dict "signer" dict) }}{{ end }}
  {{- end }}
  {{- range $external := include "kraftlet.kafka.externals" . | fromJsonArray }}
    {{- with $host := (.bootstrap).host }}
      {{- with get $settings.certificates (include "kraftlet.kafka.externalCertificate" (set (omit $) "external" $external)) }}
        {{- $_ := set . "names" (append (.names | default list) $host | uniq) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- if not $settings.topics }}{{ $_ := unset $settings "topics" }}{{ end }}
  {{- if not $settings.approvals }}{{ $_ := unset $settings "approvals" }}{{ end }}
  {{- if .Values.scramSecret }}
    {{- if $settings.scramUsersFolder }}{{ fail "scramSecret and settings.scramUsersFolder are both set: remove one of them" }}{{ end }}
    {{- $_ := set $settings "scramUsersFolder" "/etc/scram-users" }}
  {{- end }}
  {{- $_ := set $settings "apiVersion" "kraftlet.dev/v1" }}
  {{- $_ := set $settings "kind" "KafkaCluster" }}
  {{- $_ := set $settings "name" $name }}
  {{- $_ := set $settings "bootstrapService" (print $name "-bootstrap") }}
  {{- $_ := set $settings "pools" $pools }}
  {{- toJson $settings }}
{{- end }}

{{- /* In braces, a comma ends a value. Without the empty key that this leaves, "compact,delete" would be "compact". */ -}}
{{- define "kraftlet.kafka.checkTopicConfigs" }}
  {{- range $topic := .topics }}
    {{- range $key, $value := .config }}
      {{- if kindIs "invalid" $value }}
        {{- fail (printf "the config of topic %s has the key %s without a value. If it belongs to the value before it, quote that value, as in \"compact,delete\"" $topic.name $key) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Removes the keys without a value from the settings, as they remain when the last entry of a list or map is deleted. An empty
clusterId or kind of source stays for kraftlet to judge, because the default would be another cluster or another CA. */ -}}
{{- define "kraftlet.kafka.removeNulls" }}
  {{- range $key, $value := . }}
    {{- if and (kindIs "invalid" $value) (ne (toString $key) "clusterId") }}
      {{- $_ := unset $ $key }}
    {{- else if and (has (kindOf $value) (list "map" "slice")) (ne (toString $key) "source") }}
      {{- include "kraftlet.kafka.removeNulls" $value }}
    {{- end }}
  {{- end }}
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
