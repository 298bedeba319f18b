{{- $external := .Values.external }}
{{- $type := $external.type }}
{{- $brokers := include "kraftlet.kafka.externalBrokers" . | fromJsonArray }}

{{- range list "loadBalancerClass" "loadBalancerSourceRanges" }}
  {{- if and (get $external .) (ne $type "LoadBalancer") }}
    {{- fail (printf "external.%s has no effect with external.type %s; want LoadBalancer" . $type) }}
  {{- end }}
{{- end }}
{{- if and $external.parentRefs (ne $type "ClusterIP") }}
  {{- fail (printf "external.parentRefs is for a gateway, and external.type is %s; want ClusterIP" $type) }}
{{- end }}
{{- if and $external.externalTrafficPolicy (eq $type "ClusterIP") }}
  {{- fail "external.externalTrafficPolicy has no effect with external.type ClusterIP" }}
{{- end }}

{{- with $listener := include "kraftlet.kafka.externalListener" . | fromJson }}
  {{- $port := toString (.advertisedPort | default .port) | nospace }}
  {{- $first := int $external.firstNodePort }}
  {{- if and (eq $type "NodePort") (not (has $port (list (printf "{%d+nodeId}" $first) (printf "{nodeId+%d}" $first)))) }}
    {{- fail (printf "listener %s advertises the port %s; want advertisedPort: \"{%d+nodeId}\" for the node ports of external.type and external.firstNodePort" .name $port $first) }}
  {{- end }}
  {{- if and (eq $type "LoadBalancer") (not (regexMatch "^[0-9]+$" $port)) }}
    {{- fail (printf "listener %s advertises the port %s; with external.type LoadBalancer, want one number as advertisedPort, or none" .name $port) }}
  {{- end }}

  {{- $host := .advertisedHost | default $.Values.settings.host | default ".svc" }}
  {{- if regexMatch `\.svc($|\.\{clusterDomain\}|\.cluster\.local)|\{podIp\}` $host }}
    {{- fail (printf "external.listener %s advertises an address inside Kubernetes; want an advertisedHost that its clients can resolve" .name) }}
  {{- end }}
  {{- $isSelectedByHost := or $external.parentRefs (not (contains "{" $port)) }}
  {{- $hosts := list }}
  {{- range $brokers }}
    {{- $ownHost := include "kraftlet.kafka.expand" (dict "text" $host "broker" .) }}
    {{- if and $external.parentRefs (contains "{" $ownHost) }}
      {{- fail (printf "the chart cannot compute the host %s for external.parentRefs; want an advertisedHost with {pod} or {nodeId}" $ownHost) }}
    {{- end }}
    {{- if and $isSelectedByHost (has $ownHost $hosts) (not (contains "{" $ownHost)) }}
      {{- fail (printf "two brokers would advertise %s on external.listener %s; want {pod} in its advertisedHost" $ownHost $listener.name) }}
    {{- end }}
    {{- $hosts = append $hosts $ownHost }}

    {{- if gt (len .pod) 54 }}
      {{- fail (printf "the Service %s-external has more than 63 characters; want a shorter name for the release or the pool" .pod) }}
    {{- end }}
    {{- /* A first port above the usual range shows that this Kubernetes has another one. */}}
    {{- $last := $external.lastNodePort | default (gt $first 32767 | ternary 65535 32767) | int }}
    {{- if and (eq $type "NodePort") (gt (add $first .nodeId) $last) }}
      {{- fail (printf "%s would get the node port %d, above external.lastNodePort %d; want lower nodeIds or a lower external.firstNodePort" .pod (add $first .nodeId) $last) }}
    {{- end }}
  {{- end }}
  {{- if and $external.parentRefs (contains "PLAINTEXT" (.securityProtocol | default "")) }}
    {{- fail (printf "listener %s has the securityProtocol %s; want TLS, by which the gateway of external.parentRefs selects the broker" .name .securityProtocol) }}
  {{- end }}
{{- else }}
  {{- if $external.listener }}
    {{- fail (printf "external.listener is %s; want a listener for clients in settings.listeners or extraListeners" $external.listener) }}
  {{- else if or (ne $type "NodePort") $external.annotations $external.externalTrafficPolicy }}
    {{- fail "external has no effect without external.listener" }}
  {{- end }}
{{- end }}
