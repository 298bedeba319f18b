{{- /* The reference of Kafka's image. A registry takes the place of one in the repository. */ -}}
{{- define "kraftlet.kafka.image" }}
  {{- $image := .Values.image }}
  {{- with (.Values.global).imageRegistry | default $image.registry }}
    {{- trimSuffix "/" . }}/{{ regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $image.repository "" }}
  {{- else }}
    {{- $image.repository }}
  {{- end }}
  {{- if or $image.tag (not $image.digest) }}:{{ $image.tag | default .Values.settings.kafkaVersion }}{{ end }}
  {{- with $image.digest }}@{{ . }}{{ end }}
{{- end }}

{{- /* The profile that the name of the image shows, also in a mirror. It is empty for other images. */ -}}
{{- define "kraftlet.kafka.vendor" }}
  {{- $image := include "kraftlet.kafka.image" . }}
  {{- if regexMatch "(^|/)apache[-/]kafka[:@]" $image }}apache
  {{- else if regexMatch "(^|[-/])cp-(kafka|server)[:@]" $image }}confluent
  {{- else if regexMatch "(^|/)bitnami(legacy|secure)?[-/]kafka[:@]" $image }}bitnami
  {{- else if regexMatch "(^|/)(kubedb|appscode-images)[-/]kafka(-kraft)?[:@]" $image }}kubedb
  {{- else if regexMatch "(^|/)strimzi[-/]kafka[:@]" $image }}strimzi
  {{- end }}
{{- end }}

{{- define "kraftlet.kafka.imageProfile" }}
  {{- coalesce .Values.image.profile (include "kraftlet.kafka.vendor" .) "apache" }}
{{- end }}

{{- /* Other charts take a pull secret as a name or as an object, in any of these values. */ -}}
{{- define "kraftlet.kafka.imagePullSecrets" }}
  {{- $secrets := list }}
  {{- range list .Values.imagePullSecrets .Values.image.pullSecrets (.Values.global).imagePullSecrets }}
    {{- range kindIs "slice" . | ternary . (list .) | compact }}
      {{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) }}
    {{- end }}
  {{- end }}
  {{- with uniq $secrets }}{{ toYaml . }}{{ end }}
{{- end }}

{{- /* The option that loads the JMX exporter in the pods of .pool. `kraftlet init` writes the exporter to the run folder if this
option names it there. An image of one's own, or a volume, has it in /opt. */ -}}
{{- define "kraftlet.kafka.jmxOption" }}
  {{- $source := empty (include "kraftlet.kafka.vendor" .root) | ternary "image" "kraftlet" }}
  {{- range .pool.volumeMounts }}
    {{- if eq .mountPath "/opt/jmx-agent.jar" }}{{ $source = "image" }}{{ end }}
  {{- end }}
  {{- $folder := "/opt" }}
  {{- if eq (.root.Values.metrics.jmxFrom | default $source) "kraftlet" }}
    {{- $folder = .root.Values.settings.runFolder | default "/run/kraftlet" }}
  {{- end }}
  {{- $rules := print $folder "/jmx-rules.yaml" }}
  {{- range .pool.volumeMounts }}
    {{- if eq .mountPath "/opt/jmx-rules.yaml" }}{{ $rules = .mountPath }}{{ end }}
  {{- end }}
  {{- printf "-javaagent:%s/jmx-agent.jar=9404:%s" $folder $rules }}
{{- end }}
