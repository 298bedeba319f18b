{{- /*
A hash of the part of .settings that the pods of .pool must be restarted for. It is in their template. .files is the chart's .Files.
Any change to the form of the hashed value restarts the pods of all releases.
*/ -}}
{{- define "kraftlet.kafka.revision" }}
{{-   $needed := deepCopy .settings }}
{{-   range $needed.pools }}
{{-     if eq .statefulSet $.pool.statefulSet }}{{ $_ := set $needed "pools" . }}{{ end }}
{{-   end }}
{{-   $_ := set $needed "storage" ($needed.storage | default dict) }}
{{-   range .files.Get "settings-without-restart.yaml" | fromYamlArray }}
{{-     $path := splitList "." . }}
{{-     $parent := ternary $needed (get $needed (first $path) | default dict) (eq (len $path) 1) }}
{{-     $_ := unset $parent (last $path) }}
{{-   end }}
{{-   $_ := set $needed "pool" $needed.pools }}
{{- /* The chart permits only one type of quorum. */}}
{{-   $needed = omit $needed "pools" "quorum" }}
{{-   $group := ternary (first .pool.roles) "combined" (eq (len .pool.roles) 1) }}
{{-   $_ := set $needed "properties" (list (dig "properties" "all" dict $needed) (dig "properties" $group dict $needed)) }}
{{- /* The agents apply these properties, unless only Kafka can resolve the value. */}}
{{-   $live := .files.Get "properties-without-restart.yaml" | fromYamlArray }}
{{-   range $properties := $needed.properties }}
{{-     range $key, $value := $properties }}
{{-       if and (has $key $live) (not (contains "${" (toString $value))) }}{{ $_ := unset $properties $key }}{{ end }}
{{-     end }}
{{-   end }}
{{- /* A node finds the quorum by the controllers that it was started with. Replication factors follow the first three brokers. */}}
{{-   $controllerPools := list }}
{{-   $brokers := 0 }}
{{-   range .settings.pools }}
{{-     if has "controller" .roles }}{{ $controllerPools = append $controllerPools .statefulSet }}{{ end }}
{{-     if has "broker" .roles }}{{ $brokers = add $brokers .replicas }}{{ end }}
{{-   end }}
{{-   list $needed (sortAlpha $controllerPools) (min $brokers 3) | toJson | sha256sum | trunc 12 }}
{{- end }}
