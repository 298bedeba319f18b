{{- /* The lines of kraftlet.kafka.unusedValues about .external. */ -}}
{{- define "kraftlet.kafka.unusedExternal" }}
  {{- include "kraftlet.kafka.externalMessage" (list . (include "kraftlet.kafka.unusedExternalKeys" .)) }}
{{- end }}

{{- define "kraftlet.kafka.unusedExternalKeys" }}
  {{- with .external }}
    {{- $hasPolicy := and .listener $.Values.networkPolicy.enabled }}
    {{- if and $hasPolicy (ne .type "ClusterIP") }}
      {{- include "kraftlet.kafka.closedExternalPort" $ }}
    {{- else if and .clients (not $hasPolicy) }}
external.clients, without both external.listener and networkPolicy.enabled
    {{- end }}
    {{- $bootstrap := .bootstrap | default dict }}
    {{- if .listener }}
      {{- include "kraftlet.kafka.unreachableAddresses" $ }}
    {{- else if $bootstrap.host }}
external.bootstrap, without external.listener
    {{- end }}
    {{- if and (or (ne (int .firstNodePort) 30100) .lastNodePort $bootstrap.nodePort) (not (and .listener (eq .type "NodePort"))) }}
external.firstNodePort, external.lastNodePort and external.bootstrap.nodePort, without node ports
    {{- end }}
    {{- if and .loadBalancerClass (ne .type "LoadBalancer") }}
external.loadBalancerClass, with external.type {{ .type }}
    {{- end }}
    {{- if and .externalTrafficPolicy (eq .type "ClusterIP") }}
external.externalTrafficPolicy, with external.type ClusterIP
    {{- end }}
    {{- if and (or $bootstrap.nodePort $bootstrap.annotations) (not $bootstrap.host) }}
external.bootstrap, without external.bootstrap.host
    {{- end }}
    {{- if and $bootstrap.host (eq .type "LoadBalancer") }}
      {{- range $key, $text := .annotations }}
        {{- if and (include "kraftlet.kafka.isForOneBroker" $text) (not (hasKey ($bootstrap.annotations | default dict) $key)) }}
external.annotations.{{ $key }}, for the bootstrap address, because it differs between brokers; set its value in external.bootstrap.annotations
        {{- end }}
      {{- end }}
    {{- end }}
    {{- range $key, $proxy := pick . "ingress" "route" }}
      {{- if and (or .className .annotations) (not .enabled) }}
external.{{ $key }}, without external.{{ $key }}.enabled
      {{- end }}
    {{- end }}
  {{- end }}
  {{- with $broker := and .external.listener (include "kraftlet.kafka.nodes" (list . "broker") | fromJsonArray | first) }}
    {{- range $key, $text := $.external.annotations }}
      {{- with include "kraftlet.kafka.expand" (dict "text" $text "broker" $broker) | regexFind `\{[-+*/% \w]*[A-Za-z][-+*/% \w]*\}` }}
{{ . }} in external.annotations.{{ $key }}, which is not replaced; use {pod}, {ordinal}, {nodeId}, or a sum such as {41+ordinal}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* The advertised addresses that lead to the Services only with a proxy or a DNS that the chart does not know. */ -}}
{{- define "kraftlet.kafka.unreachableAddresses" }}
  {{- $external := .external }}
  {{- $listener := include "kraftlet.kafka.externalListener" . | fromJson }}
  {{- $proxy := include "kraftlet.kafka.externalProxy" . }}
  {{- $mapped := dict }}
  {{- $internal := dict }}
  {{- range include "kraftlet.kafka.externalAddresses" . | fromJsonArray | reverse }}
    {{- if and .pool (ne .port .nodePort) }}{{ $mapped = . }}{{ end }}
    {{- if regexMatch `\.svc($|\.\{clusterDomain\}|\.cluster\.local)|\{podIp\}` .host }}{{ $internal = . }}{{ end }}
  {{- end }}
  {{- if $internal }}
external.listener, unless its clients can reach {{ $internal.host }}, an address inside Kubernetes; set an advertisedHost in listener {{ $listener.name }}
  {{- end }}
  {{- if and $mapped (eq $external.type "NodePort") }}
external.firstNodePort, unless a proxy maps the advertised port {{ $mapped.port }} of {{ $mapped.name }} to its node port {{ $mapped.nodePort }}; without a proxy, set advertisedPort: "{ {{- int $external.firstNodePort }}+nodeId}"
  {{- end }}
  {{- if and (has $proxy (list "external.ingress" "external.route")) (not $listener.advertisedPort) (ne (int $listener.port) 443) }}
{{ $proxy }}, unless its controller listens on port {{ $listener.port }}; set advertisedPort: 443 in listener {{ $listener.name }}
  {{- end }}
  {{- if and $external.parentRefs (not (include "kraftlet.kafka.externalCertificate" .)) }}
external.parentRefs, unless the gateway terminates TLS, because listener {{ $listener.name }} has the securityProtocol {{ $listener.securityProtocol }}
  {{- end }}
{{- end }}

{{- /* The selectors of a NetworkPolicy match only pods. */ -}}
{{- define "kraftlet.kafka.closedExternalPort" }}
  {{- $port := int (include "kraftlet.kafka.externalListener" . | fromJson).port }}
  {{- $isOpen := false }}
  {{- range append (.Values.networkPolicy.extraIngress | default list) (dict "from" (.external.clients | default .Values.networkPolicy.clients)) }}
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
external.listener, for clients outside Kubernetes, because {{ empty .external.clients | ternary "networkPolicy" "external" }}.clients admits only pods to port {{ $port }}; add an ipBlock there
  {{- end }}
{{- end }}

{{- /* The webhook does not see which Services a release has. */ -}}
{{- define "kraftlet.kafka.listenersWithoutService" }}
  {{- $exposed := list }}
  {{- range include "kraftlet.kafka.externals" . | fromJsonArray }}
    {{- $exposed = append $exposed (include "kraftlet.kafka.portName" (.listener | default "")) }}
  {{- end }}
  {{- range include "kraftlet.kafka.listeners" . | fromJsonArray }}
    {{- $isOutside := and .advertisedHost (include "kraftlet.kafka.isOutside" (list $ .advertisedHost)) }}
    {{- if and $isOutside (has "clients" .for) (not (has (include "kraftlet.kafka.portName" .name) $exposed)) }}
advertisedHost of listener {{ .name }}, unless you provide its Services; add that listener to external or extraExternal
    {{- end }}
  {{- end }}
{{- end }}
