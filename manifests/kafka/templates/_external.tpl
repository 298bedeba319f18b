{{- /* What the templates for clients outside Kubernetes derive from the values. */ -}}

{{- /* `external`, and each entry of `extraExternal`. Each gets its `key` in the values, and the `suffix` for the names of its objects. */ -}}
{{- define "kraftlet.kafka.externals" }}
  {{- $all := list (merge (dict "key" "external" "suffix" "") .Values.external) }}
  {{- range $index, $entry := .Values.extraExternal }}
    {{- $own := dict "key" (printf "extraExternal[%d]" $index) "suffix" (print "-" (include "kraftlet.kafka.portName" .listener)) }}
    {{- $all = append $all (merge $own $entry (dict "firstNodePort" 30100)) }}
  {{- end }}
  {{- toJson $all }}
{{- end }}

{{- /* Takes a list of the root context and a template's name. Includes the template for each of those, which it gets as .external
beside the keys of the root. All templates that read .external need that context. */ -}}
{{- define "kraftlet.kafka.forEachExternal" }}
  {{- $root := first . }}
  {{- range include "kraftlet.kafka.externals" $root | fromJsonArray }}
    {{- include (last $) (set (omit $root) "external" .) }}
  {{- end }}
{{- end }}

{{- /* Takes a list of that context and a message about `external`. Prints the message for .external. */ -}}
{{- define "kraftlet.kafka.externalMessage" }}
  {{- regexReplaceAll `(^|\s)external\.` (last .) (print "${1}" (first .).external.key ".") }}
{{- end }}

{{- /* The listener that external.listener names. It is empty if there is none. */ -}}
{{- define "kraftlet.kafka.externalListener" }}
  {{- $wanted := include "kraftlet.kafka.portName" (.external.listener | default "") }}
  {{- $found := dict }}
  {{- range include "kraftlet.kafka.listeners" . | fromJsonArray }}
    {{- if and (eq (include "kraftlet.kafka.portName" .name) $wanted) (has "clients" .for) }}{{ $found = . }}{{ end }}
  {{- end }}
  {{- toJson $found }}
{{- end }}

{{- /* The name of that listener's certificate. It is empty without TLS. */ -}}
{{- define "kraftlet.kafka.externalCertificate" }}
  {{- with include "kraftlet.kafka.externalListener" . | fromJson }}
    {{- if contains "SSL" (.securityProtocol | default "SSL") }}{{ .certificate | default "node" }}{{ end }}
  {{- end }}
{{- end }}

{{- /* The value that asks for a proxy which selects the broker by the name in the TLS handshake. It is empty if there is none. */ -}}
{{- define "kraftlet.kafka.externalProxy" }}
  {{- if (.external.ingress).enabled }}external.ingress
  {{- else if (.external.route).enabled }}external.route
  {{- else if .external.parentRefs }}external.parentRefs
  {{- end }}
{{- end }}

{{- /* The addresses outside Kubernetes: one for each broker, and the bootstrap address, which has no `pool`. */ -}}
{{- define "kraftlet.kafka.externalAddresses" }}
  {{- $external := .external }}
  {{- $addresses := list }}
  {{- with $listener := include "kraftlet.kafka.externalListener" . | fromJson }}
    {{- $host := .advertisedHost | default $.Values.settings.host | default "" }}
    {{- $port := toString (.advertisedPort | default .port) | nospace }}
    {{- range include "kraftlet.kafka.nodes" (list $ "broker") | fromJsonArray }}
      {{- $address := dict "name" .pod "pool" .statefulSet "variables" . "nodePort" (add $external.firstNodePort .nodeId) }}
      {{- $_ := set $address "host" (include "kraftlet.kafka.expand" (dict "text" $host "broker" .)) }}
      {{- $_ := set $address "port" (include "kraftlet.kafka.expand" (dict "text" $port "broker" .) | atoi) }}
      {{- $addresses = append $addresses $address }}
    {{- end }}

    {{- with ($external.bootstrap).host }}
      {{- $name := include "kraftlet.kafka.fullname" $ }}
      {{- $address := dict "name" (print $name "-bootstrap") "host" . "port" (atoi $port | default $listener.port) }}
      {{- $_ := set $address "variables" (dict "name" $name "namespace" $.Release.Namespace) }}
      {{- $_ := set $address "nodePort" ($external.bootstrap.nodePort | default (sub $external.firstNodePort 1)) }}
      {{- $addresses = append $addresses $address }}
    {{- end }}

    {{- $revisions := include "kraftlet.kafka.revisions" $ }}
    {{- range $addresses }}
      {{- $_ := set . "servicePort" (eq $external.type "LoadBalancer" | ternary .port $listener.port) }}
      {{- $_ := set . "service" (print .name "-external" $external.suffix) }}
      {{- $_ := set . "revisions" $revisions }}
      {{- $_ := set . "isOfMachine" (regexMatch `\{ *hostIp *\}` .host) }}
    {{- end }}
  {{- end }}
  {{- toJson $addresses }}
{{- end }}

{{- /* The metadata of an object of .address, without its name. The bootstrap address gets those of .annotations that are the same
for all brokers, such as the one for an internal load balancer. */ -}}
{{- define "kraftlet.kafka.externalMetadata" }}
  {{- $annotations := dict }}
  {{- range $key, $text := .annotations }}
    {{- if or $.address.pool (not (include "kraftlet.kafka.isForOneBroker" $text)) }}
      {{- $_ := set $annotations $key (include "kraftlet.kafka.expand" (dict "text" $text "broker" $.address.variables)) }}
    {{- end }}
  {{- end }}
  {{- $ofBootstrap := and (not .address.pool) .root.external.bootstrap.annotations -}}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  {{- include "kraftlet.kafka.labels" .root | nindent 2 }}
  {{- with .address.pool }}
  pool: {{ quote . }}
  {{- end }}
annotations:
  kraftlet.dev/cluster: {{ include "kraftlet.kafka.configMap" .root | quote }}
  kraftlet.dev/settings-revision: {{ .address.revisions | quote }}
  {{- if .address.pool }}
  # If the broker is removed, the webhook keeps this until the broker is drained.
  kraftlet.dev/serves: pod/{{ .address.name }}
  {{- end }}
  {{- include "kraftlet.kafka.annotations" (list .root $annotations $ofBootstrap) | nindent 2 }}
{{- end }}

{{- /* Prints "true" if a text has a variable that the bootstrap address lacks. */ -}}
{{- define "kraftlet.kafka.isForOneBroker" }}
  {{- if regexMatch `\{[-+* \w]*(pod|statefulSet|ordinal|nodeId)` . }}true{{ end }}
{{- end }}

{{- /* Takes a list of the root context and a host. Prints "true" unless that is a pod's or a Service's own address. */ -}}
{{- define "kraftlet.kafka.isOutside" }}
  {{- $root := first . }}
  {{- $short := printf `(^|\.)(\{service\}|\{name\}|%s)(\.(\{namespace\}|%s))?$` (include "kraftlet.kafka.fullname" $root) $root.Release.Namespace }}
  {{- if not (regexMatch (print `\.svc($|\.)|\{podIp\}|` $short) (last .)) }}true{{ end }}
{{- end }}

{{- /* Takes a list of the root context and a role. Prints its nodes, whose keys are variables of the settings' templates. */ -}}
{{- define "kraftlet.kafka.nodes" }}
  {{- $root := first . }}
  {{- $common := dict "name" (include "kraftlet.kafka.fullname" $root) "namespace" $root.Release.Namespace }}
  {{- $nodes := list }}
  {{- range $pool := include "kraftlet.kafka.pools" $root | fromJsonArray }}
    {{- if has (last $) .roles }}
      {{- range $ordinal := until (int .replicas) }}
        {{- $pod := print $pool.statefulSet "-" $ordinal }}
        {{- $nodeId := add (dig "nodeIds" "first" 0 $pool) $ordinal | toString }}
        {{- $node := dict "pod" $pod "statefulSet" $pool.statefulSet "ordinal" (toString $ordinal) "nodeId" $nodeId }}
        {{- $nodes = append $nodes (merge $node $common) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- toJson $nodes }}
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
