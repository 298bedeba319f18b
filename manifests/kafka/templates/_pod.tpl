{{- /* The pod template of .pool as JSON. The webhook adds kraftlet to its pods. */ -}}
{{- define "kafka.podTemplate" }}
{{-   $pool := .pool }}
{{-   $values := .root.Values }}
{{-   $labels := include "kafka.podLabels" .root | fromJson }}
{{-   $_ := set $labels "app.kubernetes.io/instance" .root.Release.Name }}
{{-   $_ := set $labels "pool" $pool.statefulSet }}
{{-   range $pool.roles }}{{ $_ := set $labels . "true" }}{{ end }}

{{-   $annotations := dict "kraftlet.dev/inject" "true" "kraftlet.dev/cluster" (include "kafka.configMap" .root) }}
{{-   $_ := set $annotations "kraftlet.dev/image-profile" $values.image.profile }}
{{-   $_ := set $annotations "kraftlet.dev/settings-revision" (include "kafka.revision" .) }}
{{-   $secrets := list }}
{{-   range .settings.certificates }}
{{-     with .source.secret }}{{ $secrets = append $secrets .name }}{{ end }}
{{-   end }}
{{-   with $secrets }}{{ $_ := set $annotations "kraftlet.dev/secrets" (join "," .) }}{{ end }}

{{-   $image := print $values.image.repository ":" ($values.image.tag | default .settings.kafkaVersion) }}
{{-   $container := dict "name" "kafka" "image" $image "imagePullPolicy" $values.image.pullPolicy }}
{{-   $requests := dict "cpu" (toString $pool.cpu) "memory" $pool.memory }}
{{-   $_ := set $container "resources" (dict "requests" $requests "limits" (dict "memory" $pool.memory)) }}
{{-   $security := dict "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL")) }}
{{-   $_ := set $container "securityContext" (mergeOverwrite $security $pool.securityContext) }}
{{-   $_ := set $container "volumeMounts" (prepend $pool.volumeMounts (dict "name" "data" "mountPath" "/var/lib/kafka/data")) }}
{{- /* Kafka needs the other half of the memory for the page cache. */}}
{{-   $defaults := dict "KAFKA_HEAP_OPTS" "-XX:InitialRAMPercentage=50 -XX:MaxRAMPercentage=50" }}
{{-   if $values.metrics.jmx }}
{{-     $_ := set $defaults "KAFKA_OPTS" "-javaagent:/opt/jmx-agent.jar=9404:/opt/jmx-rules.yaml" }}
{{-     $_ := set $container "ports" (list (dict "name" "jmx-metrics" "containerPort" 9404)) }}
{{-   end }}
{{-   range $pool.env }}
{{-     if and (eq .name "KAFKA_OPTS") $values.metrics.jmx (not (contains "-javaagent:" (.value | default ""))) }}
{{-       fail (printf "metrics.jmx has no effect, because env has KAFKA_OPTS; want %s in it" $defaults.KAFKA_OPTS) }}
{{-     end }}
{{-     $_ := unset $defaults .name }}
{{-   end }}
{{-   $env := list }}
{{-   range $name, $value := $defaults }}{{ $env = append $env (dict "name" $name "value" $value) }}{{ end }}
{{-   $_ := set $container "env" (concat $env $pool.env) }}

{{-   $spec := dict "containers" (list $container) "serviceAccountName" .root.Release.Name "automountServiceAccountToken" false }}
{{-   $security := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* With the annotation, the platform assigns the user. */}}
{{-   if not (hasKey $pool.podAnnotations "kraftlet.dev/user") }}
{{-     $_ := set $security "runAsUser" (ternary 1000 1001 (has $values.image.profile (list "apache" "confluent"))) }}
{{-   end }}
{{-   $_ := set $spec "securityContext" (mergeOverwrite $security $pool.podSecurityContext) }}
{{- /* Preferences only: a requirement could keep a pod from the machine with its disk. */}}
{{-   $ofPool := dict "matchLabels" (pick $labels "app" "pool") }}
{{-   $machines := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $ofPool) }}
{{-   $_ := set $spec "affinity" (dict "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $machines))) }}
{{-   $zones := dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" "labelSelector" $ofPool }}
{{-   $_ := set $spec "topologySpreadConstraints" (list $zones) }}
{{-   range $key := list "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName" "volumes" "imagePullSecrets" }}
{{-     with get $pool $key }}{{ $_ := set $spec $key . }}{{ end }}
{{-   end }}

{{-   range $name, $own := dict "podLabels" $labels "podAnnotations" $annotations }}
{{-     range $key, $_ := get $pool $name }}
{{-       if hasKey $own $key }}{{ fail (printf "%s.%s has no effect, because the chart sets it" $name $key) }}{{ end }}
{{-     end }}
{{-   end }}
{{-   $metadata := dict "labels" (merge $labels $pool.podLabels) "annotations" (merge $annotations $pool.podAnnotations) }}
{{-   dict "metadata" $metadata "spec" $spec | toJson }}
{{- end }}
