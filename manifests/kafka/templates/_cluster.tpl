{{- /* What the other templates derive from the values. A template can only return text, so these return JSON. */ -}}

{{- /* The pools as JSON. Each has all values, and the name of its StatefulSet. */ -}}
{{- define "kafka.pools" }}
{{-   if not (regexMatch "^[a-z][-a-z0-9]*$" .Release.Name) }}
{{-     fail (printf "%s cannot be the name of a Service; want a release name that begins with a letter and has no dots" .Release.Name) }}
{{-   end }}
{{-   $pools := list }}
{{-   range .Values.pools }}
{{-     $pool := omit $.Values "settings" "pools" }}
{{-     range $key, $value := . }}{{ $_ := set $pool $key $value }}{{ end }}
{{-     $_ := set $pool "statefulSet" (list $.Release.Name .name | compact | join "-") }}
{{- /*  Kubernetes adds 11 characters to this name in a label of each pod, which can have 63. */}}
{{-     if gt (len $pool.statefulSet) 52 }}
{{-       fail (printf "the StatefulSet %s has more than 52 characters; want a shorter name for the release or the pool" $pool.statefulSet) }}
{{-     end }}
{{-     $pools = append $pools $pool }}
{{-   end }}
{{-   toJson $pools }}
{{- end }}

{{- /* The whole settings as JSON. */ -}}
{{- define "kafka.settings" }}
{{-   $settings := deepCopy .Values.settings }}
{{-   $pools := list }}
{{-   range include "kafka.pools" . | fromJsonArray }}
{{-     $pools = append $pools (pick . "statefulSet" "roles" "replicas" "nodeIds" "rack") }}
{{-   end }}
{{-   $_ := merge $settings (dict "certificates" (dict "node" dict) "quorum" (dict "type" "dynamic")) }}
{{-   range $settings.certificates }}
{{-     if not .source }}{{ $_ := set . "source" (dict "signer" dict) }}{{ end }}
{{-   end }}
{{-   $own := dict "apiVersion" "kraftlet.dev/v1" "kind" "KafkaCluster" "name" .Release.Name "pools" $pools }}
{{-   $_ := set $own "bootstrapService" (print .Release.Name "-bootstrap") }}
{{-   merge $own $settings | toJson }}
{{- end }}

{{- /* The listeners for clients, as the ports of a Service in JSON. */ -}}
{{- define "kafka.clientPorts" }}
{{-   $ports := list }}
{{-   range .Values.settings.listeners }}
{{-     if has "clients" .for }}{{ $ports = append $ports (dict "name" (lower .name | replace "_" "-") "port" .port) }}{{ end }}
{{-   end }}
{{-   if not $ports }}{{ fail "settings.listeners has no listener for clients; want one" }}{{ end }}
{{-   toJson $ports }}
{{- end }}

{{- /* The listener that external.listener names. It is empty if there is none. */ -}}
{{- define "kafka.externalListener" }}
{{-   $found := dict }}
{{-   range .Values.settings.listeners }}
{{-     $isNamed := eq (lower .name | replace "_" "-") (lower $.Values.external.listener | replace "_" "-") }}
{{-     if and $isNamed (has "clients" .for) }}{{ $found = . }}{{ end }}
{{-   end }}
{{-   toJson $found }}
{{- end }}
