{{- /* All objects are built as dictionaries and printed by toYaml, so that no value can change their structure. */ -}}

{{- /* The name of the ConfigMap with the settings. */ -}}
{{- define "kafka.configMap" }}{{ .Release.Name }}{{ end }}

{{- /* The labels of all Kafka pods as JSON. An application in the namespace may have the same label `app`. */ -}}
{{- define "kafka.podLabels" }}{{ dict "app" .Release.Name "app.kubernetes.io/name" "kafka" | toJson }}{{ end }}

{{- /* Prints .object with the metadata of the release, under the name .name. */ -}}
{{- define "kafka.object" }}
{{-   $labels := include "kafka.podLabels" .root | fromJson }}
{{-   $_ := set $labels "app.kubernetes.io/instance" .root.Release.Name }}
{{-   $_ := set $labels "app.kubernetes.io/managed-by" .root.Release.Service }}
{{-   $metadata := dict "name" .name "namespace" .root.Release.Namespace "labels" $labels }}
---
{{ merge (dict "metadata" $metadata) .object | toYaml }}
{{- end }}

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

{{- /* A hash of the part of .settings that the pods of .pool must be restarted for. It is in their template. */ -}}
{{- define "kafka.revision" }}
{{-   $needed := omit .settings "clients" "membership" "pools" "properties" "storage" "strictProperties" }}
{{- /* These apply only to disks that are formatted. */}}
{{-   $needed = omit $needed "clusterId" "formed" "metadataVersion" "quorum" "scramUsers" }}
{{-   $_ := set $needed "storage" (omit (.settings.storage | default dict) "formatEmptyDiskOf") }}
{{-   $group := ternary (first .pool.roles) "combined" (eq (len .pool.roles) 1) }}
{{-   $_ := set $needed "properties" (list (dig "properties" "all" dict .settings) (dig "properties" $group dict .settings)) }}
{{-   $_ := set $needed "pool" (pick .pool "roles" "nodeIds" "rack") }}
{{- /* A node finds the quorum by the controllers that it was started with. Replication factors follow the first three brokers. */}}
{{-   $controllerPools := list }}
{{-   $brokers := 0 }}
{{-   range .settings.pools }}
{{-     if has "controller" .roles }}{{ $controllerPools = append $controllerPools .statefulSet }}{{ end }}
{{-     if has "broker" .roles }}{{ $brokers = add $brokers .replicas }}{{ end }}
{{-   end }}
{{-   list $needed (sortAlpha $controllerPools) (min $brokers 3) | toJson | sha256sum | trunc 12 }}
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
