{{- /* What may work behind a proxy, or with another DNS, is a warning in _unused-external.tpl.
.owners has the key of the entry that uses each Service, node port and address. */ -}}
{{- include "kraftlet.kafka.forEachExternal" (list (set (omit .) "owners" dict) "kraftlet.kafka.checkExternal") }}

{{- define "kraftlet.kafka.checkExternal" }}
{{- $external := .external }}
{{- $listener := include "kraftlet.kafka.externalListener" . | fromJson }}
{{- $proxy := include "kraftlet.kafka.externalProxy" . }}

{{- if and $external.listener (not $listener) }}
  {{- include "kraftlet.kafka.externalMessage" (list $ (printf "external.listener is %s, expected a listener for clients in settings.listeners or extraListeners" $external.listener)) | fail }}
{{- end }}
{{- if and (not $listener) (or (ne $external.type "NodePort") $external.annotations $external.externalTrafficPolicy $proxy) }}
  {{- include "kraftlet.kafka.externalMessage" (list $ "external has no effect without external.listener: set external.listener, or remove the other keys of external to delete its Services") | fail }}
{{- end }}

{{- /* These would open a way to the brokers that the values do not seem to intend. */}}
{{- if and $listener (not $listener.advertisedHost) (not .Values.settings.host) }}
  {{- include "kraftlet.kafka.externalMessage" (list $ (printf "external.listener %s advertises an address inside Kubernetes: set an advertisedHost that its clients can resolve" $listener.name)) | fail }}
{{- end }}
{{- if and $proxy (ne $external.type "ClusterIP") }}
  {{- include "kraftlet.kafka.externalMessage" (list $ (printf "external.type %s would let clients bypass %s: use ClusterIP" $external.type $proxy)) | fail }}
{{- end }}
{{- if and $external.loadBalancerClass (eq $external.type "NodePort") }}
  {{- include "kraftlet.kafka.externalMessage" (list $ "external.loadBalancerClass has no effect with external.type NodePort, which opens a port on each machine: use LoadBalancer") | fail }}
{{- end }}
{{- if and $external.loadBalancerSourceRanges (ne $external.type "LoadBalancer") }}
  {{- include "kraftlet.kafka.externalMessage" (list $ (printf "external.loadBalancerSourceRanges does not restrict clients with external.type %s: use LoadBalancer, or set networkPolicy.clients" $external.type)) | fail }}
{{- end }}

{{- if and (has $proxy (list "external.ingress" "external.route")) (not (include "kraftlet.kafka.externalCertificate" .)) }}
  {{- include "kraftlet.kafka.externalMessage" (list $ (printf "listener %s has the securityProtocol %s, expected SSL or SASL_SSL, because %s selects the broker by the name in the TLS handshake" $listener.name $listener.securityProtocol $proxy)) | fail }}
{{- end }}

{{- $taken := list }}
{{- $nodePorts := list }}
{{- range include "kraftlet.kafka.externalAddresses" . | fromJsonArray }}
  {{- if gt (len .service) 63 }}
    {{- include "kraftlet.kafka.externalMessage" (list $ (printf "the Service %s has more than 63 characters: shorten the name of the release or the pool" .service)) | fail }}
  {{- end }}
  {{- if or (lt (int .port) 1) (gt (int .port) 65535) }}
    {{- include "kraftlet.kafka.externalMessage" (list $ (printf "listener %s has the advertisedPort %v, expected 1 to 65535, or a sum such as \"{30100+nodeId}\"" $listener.name $listener.advertisedPort)) | fail }}
  {{- end }}
  {{- if and $proxy (regexMatch `[{:]|^[0-9.]+$` .host) }}
    {{- include "kraftlet.kafka.externalMessage" (list $ (printf "%s cannot route the host %s: use DNS names, and an advertisedHost such as \"{pod}.kafka.example.com\"" $proxy .host)) | fail }}
  {{- end }}

  {{- if and .isOfMachine (or (ne $external.type "NodePort") (eq ($external.externalTrafficPolicy | default "") "Cluster")) }}
    {{- include "kraftlet.kafka.externalMessage" (list $ (printf "the address %s needs a port that only the broker's own machine serves: use external.type NodePort without external.externalTrafficPolicy%s" .host (empty .pool | ternary ", or choose a different external.bootstrap.host" ""))) | fail }}
  {{- end }}

  {{- $address := empty $proxy | ternary (print .host ":" .port) .host }}
  {{- if and .isOfMachine .pool (has $address $taken) }}
    {{- include "kraftlet.kafka.externalMessage" (list $ (printf "two brokers on one machine would advertise %s on external.listener %s: set advertisedPort: \"{%d+nodeId}\"" $address $listener.name (int $external.firstNodePort))) | fail }}
  {{- end }}
  {{- if and (has $address $taken) (not (contains "{" $address)) }}
    {{- if .pool }}
      {{- $ofPort := and (not $proxy) (printf ", or set advertisedPort: \"{%d+nodeId}\"" (int $external.firstNodePort)) | default "" }}
      {{- include "kraftlet.kafka.externalMessage" (list $ (printf "two brokers would advertise %s on external.listener %s: put {pod} in its advertisedHost%s" $address $listener.name $ofPort)) | fail }}
    {{- else if or $proxy (eq $external.type "LoadBalancer") }}
      {{- include "kraftlet.kafka.externalMessage" (list $ (printf "external.bootstrap.host results in %s, which is the address of a broker: choose a different name" $address)) | fail }}
    {{- end }}
  {{- end }}
  {{- $taken = append $taken $address }}

  {{- $claims := list (print "the Service " .service) }}
  {{- if eq $external.type "NodePort" }}
    {{- $claims = append $claims (print "the node port " .nodePort) }}
  {{- else if not (contains "{" .host) }}
    {{- $claims = append $claims (print "the address " .host ":" .port) }}
  {{- end }}
  {{- range $claims }}
    {{- if ne (get $.owners . | default $external.key) $external.key }}
      {{- fail (printf "%s and %s both have %s: give each entry its own listener, addresses and firstNodePort" (get $.owners .) $external.key .) }}
    {{- end }}
    {{- $_ := set $.owners . $external.key }}
  {{- end }}

  {{- if eq $external.type "NodePort" }}
    {{- /* A first port above the usual range shows that this Kubernetes has another one. */}}
    {{- $last := $external.lastNodePort | default (gt (int $external.firstNodePort) 32767 | ternary 65535 32767) | int }}
    {{- $port := int .nodePort }}
    {{- if and .pool (gt $port $last) }}
      {{- include "kraftlet.kafka.externalMessage" (list $ (printf "%s would get the node port %d, above external.lastNodePort %d: use lower nodeIds or a lower external.firstNodePort" .name $port $last)) | fail }}
    {{- end }}
    {{- if not .pool }}
      {{- $isBelowRange := and (not $external.bootstrap.nodePort) (lt $port 30000) (ge (first $nodePorts | int) 30000) }}
      {{- if or $isBelowRange (gt $port $last) (has $port $nodePorts) }}
        {{- include "kraftlet.kafka.externalMessage" (list $ (printf "the bootstrap address would get the node port %d, which is out of range or belongs to a broker: set a free port in external.bootstrap.nodePort" $port)) | fail }}
      {{- end }}
    {{- end }}
    {{- $nodePorts = append $nodePorts $port }}
  {{- end }}
{{- end }}
{{- end }}
