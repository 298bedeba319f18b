{{- /* Refuses values that the schema cannot judge. This file renders no object. */ -}}

{{- range $pool := include "kafka.pools" . | fromJsonArray }}
  {{- range concat (list "app" "pool" "app.kubernetes.io/name" "app.kubernetes.io/instance") .roles }}
    {{- if hasKey $pool.podLabels . }}
      {{- fail (printf "podLabels.%s has no effect, because the chart sets it" .) }}
    {{- end }}
  {{- end }}
  {{- range list "inject" "cluster" "image-profile" "settings-revision" }}
    {{- if hasKey $pool.podAnnotations (print "kraftlet.dev/" .) }}
      {{- fail (printf "podAnnotations.kraftlet.dev/%s has no effect, because the chart sets it" .) }}
    {{- end }}
  {{- end }}
  {{- range .env }}
    {{- if and (eq .name "KAFKA_OPTS") $.Values.metrics.jmx (not (contains "-javaagent:" (.value | default ""))) }}
      {{- fail "metrics.jmx has no effect, because env has KAFKA_OPTS; want -javaagent:/opt/jmx-agent.jar=9404:/opt/jmx-rules.yaml in it" }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if and .Values.metrics.podMonitor.enabled (not .Values.metrics.jmx) }}
  {{- fail "metrics.podMonitor has no effect without metrics.jmx; the chart kraftlet has one for the agents" }}
{{- end }}

{{- $external := .Values.external }}
{{- with include "kafka.externalListener" . | fromJson }}
  {{- $advertised := toString (.advertisedPort | default .port) | nospace }}
  {{- $first := int $external.firstNodePort }}
  {{- if and (eq $external.type "NodePort") (not (has $advertised (list (printf "{%d+nodeId}" $first) (printf "{nodeId+%d}" $first)))) }}
    {{- fail (printf "listener %s advertises the port %s; want advertisedPort: \"{%d+nodeId}\" for its node ports" .name $advertised $first) }}
  {{- else if and (eq $external.type "LoadBalancer") (ne $advertised (toString .port)) }}
    {{- fail (printf "listener %s advertises the port %s; want no advertisedPort, because its load balancers use %v" .name $advertised .port) }}
  {{- end }}
{{- else }}
  {{- if $external.listener }}
    {{- fail (printf "external.listener is %s; want a listener for clients in settings.listeners" $external.listener) }}
  {{- else if or (ne $external.type "NodePort") $external.annotations }}
    {{- fail "external has no effect without external.listener" }}
  {{- end }}
{{- end }}
