{{- $names := list }}
{{- range $pool := include "kraftlet.kafka.pools" . | fromJsonArray }}
  {{- /* Kubernetes adds 11 characters to this name in a label of each pod, which can have 63. */}}
  {{- if gt (len .statefulSet) 52 }}
    {{- fail (printf "the StatefulSet %s has more than 52 characters: shorten the name of the release or the pool" .statefulSet) }}
  {{- end }}
  {{- if has .statefulSet $names }}
    {{- fail (printf "two pools would have the same StatefulSet %s: rename one of them" .statefulSet) }}
  {{- end }}
  {{- $names = append $names .statefulSet }}

  {{- $claims := list "data" }}
  {{- range .extraVolumeClaimTemplates }}
    {{- if has .metadata.name $claims }}
      {{- fail (printf "extraVolumeClaimTemplates would create a second PVC template named %s: choose a different name" .metadata.name) }}
    {{- end }}
    {{- $claims = append $claims .metadata.name }}
  {{- end }}
  {{- range .volumes }}
    {{- if has .name $claims }}
      {{- fail (printf "volumes has the name %s, which the pod's own PVC would override; to use an existing disk, bind it to a PVC named %s-%s-0" .name .name $pool.statefulSet) }}
    {{- end }}
  {{- end }}

  {{- $containers := list "kafka" "kraftlet" "kraftlet-init" }}
  {{- $mounted := list "data" }}
  {{- range .volumeMounts }}
    {{- if eq (clean .mountPath) "/var/lib/kafka/data" }}
      {{- fail "volumeMounts has /var/lib/kafka/data, where the data PVC is mounted: choose a different mountPath" }}
    {{- end }}
    {{- $mounted = append $mounted .name }}
  {{- end }}
  {{- range concat (.initContainers | default list) (.extraContainers | default list) }}
    {{- if has .name $containers }}
      {{- fail (printf "initContainers or extraContainers would give the pod a second container %s: choose a different name" .name) }}
    {{- end }}
    {{- $context := merge (deepCopy (.securityContext | default dict)) (pick $pool.podSecurityContext "runAsNonRoot") }}
    {{- if and (eq (toString $context.runAsUser) "0") (not (hasKey $context "runAsNonRoot")) }}
      {{- fail (printf "container %s runs as root, which the pod forbids: set runAsNonRoot: false in its securityContext" .name) }}
    {{- end }}
    {{- $containers = append $containers .name }}
    {{- range .volumeMounts }}{{ $mounted = append $mounted .name }}{{ end }}
  {{- end }}
  {{- range $claims }}
    {{- if not (has . $mounted) }}
      {{- fail (printf "no container mounts the PVC %s of extraVolumeClaimTemplates: add it to volumeMounts" .) }}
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
      {{- fail "metrics.jmx cannot be added to KAFKA_OPTS in env, which uses valueFrom: use value instead" }}
    {{- end }}
  {{- end }}
{{- end }}
