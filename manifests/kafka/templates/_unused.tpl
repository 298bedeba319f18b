{{- /* A line for each value that waits for a switch, or is meant for other charts. That is usual in values, so it is no error. */ -}}
{{- define "kafka.unusedValues" }}
{{- range $key, $_ := omit (.Values.global | default dict) "imageRegistry" "imagePullSecrets" }}
  global.{{ $key }}, in this chart
{{- end }}
{{- if not .Values.networkPolicy.enabled }}
{{- if or .Values.networkPolicy.clients .Values.networkPolicy.extraIngress (ne (toString .Values.metrics.namespace) "monitoring") }}
  networkPolicy.clients, networkPolicy.extraIngress and metrics.namespace, without networkPolicy.enabled
{{- end }}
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
{{- if and .Values.image.registry (.Values.global).imageRegistry }}
  image.registry, beside global.imageRegistry
{{- end }}
{{- if and .Values.nameOverride .Values.fullnameOverride }}
  nameOverride, beside fullnameOverride
{{- end }}
{{- end }}
