{{- /* Renders the files in objects/, which kustomize reads too, with the labels of the release and the values. */ -}}
{{- if ne .Release.Namespace "kraftlet-system" }}
{{-   fail "kraftlet runs in the namespace kraftlet-system; want --namespace kraftlet-system" }}
{{- end }}
{{- $labels := dict "app.kubernetes.io/name" "kraftlet" "app.kubernetes.io/instance" .Release.Name }}
{{- $_ := set $labels "app.kubernetes.io/version" .Chart.AppVersion }}
{{- $_ := set $labels "app.kubernetes.io/managed-by" .Release.Service }}
{{- $image := print "kraftlet:" .Chart.AppVersion }}
{{- /* helm upgrade --reuse-values has no defaults for new values, so only false turns these off. */}}
{{- $migratesCas := ne (toString .Values.migrateCas) "false" }}
{{- $checksDisruptions := ne (toString .Values.checkDisruptions) "false" }}
{{- range $path, $file := .Files.Glob (ternary "objects/{priority,signer,webhook}*" "objects/{priority,webhook}*" .Values.signer) }}
{{-   $text := toString $file | replace $image $.Values.image }}
{{-   if not $migratesCas }}
{{-     if eq $path "objects/signer-migration.yaml" }}{{ continue }}{{ end }}
{{-     $text = regexReplaceAll ".*KRAFTLET_FORMER_CA_NAMESPACE.*\n" $text "" }}
{{-   end }}
{{-   range splitList "\n---\n" $text }}
{{-     $object := fromYaml . }}
{{-     if and $object.webhooks (not $checksDisruptions) }}
{{-       $kept := list }}
{{-       range $object.webhooks }}
{{-         if not (has .name (list "evictions.kraftlet.dev" "rolling-updates.kraftlet.dev")) }}{{ $kept = append $kept . }}{{ end }}
{{-       end }}
{{-       $_ := set $object "webhooks" $kept }}
{{-     end }}
{{-     range list $object (dig "spec" "template" dict $object) }}
{{-       with .metadata }}{{ $_ := set . "labels" (merge (.labels | default dict) $labels) }}{{ end }}
{{-     end }}
---
{{ toYaml $object }}
{{-   end }}
{{- end }}
