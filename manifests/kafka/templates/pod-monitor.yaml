{{- /* For Kafka's own metrics. The chart kraftlet has a PodMonitor for the agents of all clusters. */ -}}
{{- with .Values.metrics }}
{{-   if .podMonitor.enabled }}
{{-     if not .jmx }}{{ fail "metrics.podMonitor has no effect without metrics.jmx; the chart kraftlet has one for the agents" }}{{ end }}
{{-     $spec := dict "selector" (dict "matchLabels" (include "kafka.podLabels" $ | fromJson)) "podMetricsEndpoints" (list (dict "port" "jmx-metrics")) }}
{{-     $object := dict "apiVersion" "monitoring.coreos.com/v1" "kind" "PodMonitor" "metadata" (dict "labels" .podMonitor.labels) "spec" $spec }}
{{-     include "kafka.object" (dict "root" $ "name" $.Release.Name "object" $object) }}
{{-   end }}
{{- end }}
