{{- /* A hash of the part of .settings that the pods of .pool must be restarted for. It is in their template. */ -}}
{{- define "kafka.revision" }}
{{-   $needed := omit .settings "clients" "membership" "pools" "properties" "storage" "strictProperties" }}
{{- /* These apply only to disks that are formatted. */}}
{{-   $needed = omit $needed "clusterId" "formed" "metadataVersion" "quorum" "scramUsers" }}
{{-   $_ := set $needed "storage" (omit (.settings.storage | default dict) "formatEmptyDiskOf") }}
{{-   $group := ternary (first .pool.roles) "combined" (eq (len .pool.roles) 1) }}
{{-   $_ := set $needed "properties" (list (dig "properties" "all" dict .settings) (dig "properties" $group dict .settings)) }}
{{-   $_ := set $needed "pool" (pick .pool "roles" "nodeIds" "rack") }}
{{- /* A node finds the quorum by the controllers that it was started with. Replication factors follow the first three brokers. */}}
{{-   $controllerPools := list }}
{{-   $brokers := 0 }}
{{-   range .settings.pools }}
{{-     if has "controller" .roles }}{{ $controllerPools = append $controllerPools .statefulSet }}{{ end }}
{{-     if has "broker" .roles }}{{ $brokers = add $brokers .replicas }}{{ end }}
{{-   end }}
{{-   list $needed (sortAlpha $controllerPools) (min $brokers 3) | toJson | sha256sum | trunc 12 }}
{{- end }}
