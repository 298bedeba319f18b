{{- /* A StatefulSet and a PodDisruptionBudget for each pool. */ -}}
{{- $settings := include "kafka.settings" . | fromJson }}
{{- range $pool := include "kafka.pools" . | fromJsonArray }}
{{-   $selector := dict "matchLabels" (dict "app" $.Release.Name "pool" $pool.statefulSet) }}
{{-   $claim := dict "accessModes" (list "ReadWriteOnce") "resources" (dict "requests" (dict "storage" $pool.storage)) }}
{{-   with $pool.storageClassName }}{{ $_ := set $claim "storageClassName" . }}{{ end }}
{{- /* The API server adds the kind, and Argo CD would show that as a difference. */}}
{{-   $claim = dict "apiVersion" "v1" "kind" "PersistentVolumeClaim" "metadata" (dict "name" "data") "spec" $claim }}
{{-   $spec := dict "serviceName" $.Release.Name "replicas" $pool.replicas "selector" $selector "volumeClaimTemplates" (list $claim) }}
{{-   $_ := set $spec "podManagementPolicy" "Parallel" }}
{{- /* The webhook lets each pod stop only when the cluster can spare it. With a partition, a pod that is deleted gets the new template. */}}
{{-   $_ := set $spec "updateStrategy" (dict "type" "RollingUpdate" "rollingUpdate" (dict "partition" 0)) }}
{{-   $_ := set $spec "template" (include "kafka.podTemplate" (dict "root" $ "settings" $settings "pool" $pool) | fromJson) }}
{{-   $object := dict "apiVersion" "apps/v1" "kind" "StatefulSet" "spec" $spec }}
{{-   with $pool.annotations }}{{ $_ := set $object "metadata" (dict "annotations" .) }}{{ end }}
{{-   include "kafka.object" (dict "root" $ "name" $pool.statefulSet "object" $object) }}
{{-   $object = dict "apiVersion" "policy/v1" "kind" "PodDisruptionBudget" "spec" (dict "maxUnavailable" 1 "selector" $selector) }}
{{-   include "kafka.object" (dict "root" $ "name" $pool.statefulSet "object" $object) }}
{{- end }}
