{{- $settings := include "kafka.settings" . | fromJson }}
{{- $revisions := list }}
{{- range $settings.pools }}
{{-   $revisions = append $revisions (include "kafka.revision" (dict "settings" $settings "pool" .)) }}
{{- end }}
{{- $object := dict "apiVersion" "v1" "kind" "ConfigMap" "data" (dict "cluster.yaml" (print (toYaml $settings) "\n")) }}
{{- /* The webhook admits a new pod template only after the settings that it is for. */}}
{{- $_ := set $object "metadata" (dict "annotations" (dict "kraftlet.dev/settings-revision" (join "," $revisions))) }}
{{- include "kafka.object" (dict "root" . "name" (include "kafka.configMap" .) "object" $object) }}
