{{- $names := list }}
{{- range $pool := include "kraftlet.kafka.pools" . | fromJsonArray }}
  {{- /* Kubernetes adds 11 characters to this name in a label of each pod, which can have 63. */}}
  {{- if gt (len .statefulSet) 52 }}
    {{- fail (printf "the StatefulSet %s has more than 52 characters; want a shorter name for the release or the pool" .statefulSet) }}
  {{- end }}
  {{- if has .statefulSet $names }}
    {{- fail (printf "two pools would be the StatefulSet %s; want another name for one of them" .statefulSet) }}
  {{- end }}
  {{- $names = append $names .statefulSet }}

  {{- $claims := list "data" }}
  {{- range .extraVolumeClaimTemplates }}
    {{- if has .metadata.name $claims }}
      {{- fail (printf "extraVolumeClaimTemplates has a second claim with the name %s; want another name" .metadata.name) }}
    {{- end }}
    {{- $claims = append $claims .metadata.name }}
  {{- end }}
  {{- range .volumes }}
    {{- if has .name $claims }}
      {{- fail (printf "volumes has the name %s, which the pod's own claim would hide; to use an existing disk, bind it to a claim with the name %s-%s-0" .name .name $pool.statefulSet) }}
    {{- end }}
  {{- end }}

  {{- $containers := list "kafka" "kraftlet" "kraftlet-init" }}
  {{- $mounted := list "data" }}
  {{- range .volumeMounts }}
    {{- if eq (clean .mountPath) "/var/lib/kafka/data" }}
      {{- fail "volumeMounts has /var/lib/kafka/data, where the claim data is mounted; want another mountPath" }}
    {{- end }}
    {{- $mounted = append $mounted .name }}
  {{- end }}
  {{- range concat (.initContainers | default list) (.extraContainers | default list) }}
    {{- if has .name $containers }}
      {{- fail (printf "initContainers or extraContainers would give the pod a second container %s; want another name" .name) }}
    {{- end }}
    {{- $context := merge (deepCopy (.securityContext | default dict)) (pick $pool.podSecurityContext "runAsNonRoot") }}
    {{- if and (eq (toString $context.runAsUser) "0") (not (hasKey $context "runAsNonRoot")) }}
      {{- fail (printf "container %s runs as root, which the pod forbids; want runAsNonRoot: false in its securityContext" .name) }}
    {{- end }}
    {{- $containers = append $containers .name }}
    {{- range .volumeMounts }}{{ $mounted = append $mounted .name }}{{ end }}
  {{- end }}
  {{- range $claims }}
    {{- if not (has . $mounted) }}
      {{- fail (printf "no container mounts the claim %s of extraVolumeClaimTemplates; want it in volumeMounts" .) }}
    {{- end }}
  {{- end }}
  {{- $volumes := $claims }}
  {{- range .volumes }}{{ $volumes = append $volumes .name }}{{ end }}
  {{- range $mounted }}
    {{- if not (or (has . $volumes) (hasPrefix "kraftlet-" .)) }}
      {{- fail (printf "volumeMounts names %s, which is neither in volumes nor in extraVolumeClaimTemplates" .) }}
    {{- end }}
  {{- end }}

  {{- range .env }}
    {{- if and (eq .name "KAFKA_OPTS") .valueFrom $.Values.metrics.jmx }}
      {{- fail "metrics.jmx cannot be added to KAFKA_OPTS in env, which has valueFrom; want a value" }}
    {{- end }}
  {{- end }}
{{- end }}
