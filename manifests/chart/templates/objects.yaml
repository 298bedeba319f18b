{{- /* Renders the files in objects/, which kustomize reads too, with the labels of the release and the values. */ -}}
{{- if ne .Release.Namespace "kraftlet-system" }}
{{-   fail "kraftlet runs in the namespace kraftlet-system; want --namespace kraftlet-system" }}
{{- end }}
{{- $image := print "kraftlet:" .Chart.AppVersion }}
{{- /* helm upgrade --reuse-values has no defaults for new values, so only false turns these off. */}}
{{- $migratesCas := ne (toString .Values.migrateCas) "false" }}
{{- $checksDisruptions := ne (toString .Values.checkDisruptions) "false" }}
{{- $replicas := merge (deepCopy (.Values.replicas | default dict)) (dict "webhook" 2 "signer" 2) }}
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
{{-         if not (regexMatch "evictions|rolling-updates" .name) }}{{ $kept = append $kept . }}{{ end }}
{{-       end }}
{{-       $_ := set $object "webhooks" $kept }}
{{-     end }}
{{-     if eq $object.kind "Deployment" }}
{{-       include "kraftlet.configurePods" (dict "root" $ "object" $object "replicas" $replicas) }}
{{-     else if eq $object.kind "ResourceQuota" }}
{{-       $oldAndNewPods := mul 2 (add $replicas.webhook $replicas.signer) }}
{{-       $_ := set $object.spec.hard "pods" (max $object.spec.hard.pods (add $oldAndNewPods 2) | toString) }}
{{-       with $.Values.priorityClassName }}{{ $_ := set (first $object.spec.scopeSelector.matchExpressions) "values" (list .) }}{{ end }}
{{-     else if eq $object.kind "PodDisruptionBudget" }}
{{- /*    The budget of a single replica would block the drain of its machine. */}}
{{-       if eq (get $replicas (trimPrefix "kraftlet-" $object.metadata.name) | int) 1 }}{{ continue }}{{ end }}
{{-     end }}
{{-     include "kraftlet.addMetadata" (dict "root" $ "object" $object) }}
---
{{ toYaml $object }}
{{-   end }}
{{- end }}
