{{- /* The files of this folder refuse values that the schema cannot judge. They render no object. */ -}}

{{- if eq (toString .Values.enabled) "false" }}
  {{- fail (printf "enabled has no effect by itself: add \"condition: %s.enabled\" to the dependency in the parent chart" .Chart.Name) }}
{{- end }}

{{- $name := include "kraftlet.kafka.fullname" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" $name) }}
  {{- fail (printf "%s cannot be the name of a Service: use a release name that begins with a letter and has no dots, or set fullnameOverride" $name) }}
{{- end }}
{{- if has $name (list "kraftlet-state" "kraftlet-trust") }}
  {{- fail (printf "%s is the name of kraftlet's own ConfigMap: choose a different release name or fullnameOverride" $name) }}
{{- end }}

{{- $peers := list }}
{{- range include "kraftlet.kafka.listeners" . | fromJsonArray }}
  {{- $peers = concat $peers .for | default list }}
  {{- if and $.Values.metrics.jmx (eq (int .port) 9404) }}
    {{- fail (printf "listener %s has the port 9404, which metrics.jmx needs: choose a different port" .name) }}
  {{- end }}
{{- end }}
{{- range list "controllers" "brokers" "clients" }}
  {{- if not (has . $peers) }}
    {{- fail (printf "settings.listeners has no listener for %s; that list replaces the default listeners, so use extraListeners to add a listener" .) }}
  {{- end }}
{{- end }}

{{- if and (eq (toString (.Values.serviceAccount).create) "false") (not .Values.serviceAccount.name) }}
  {{- fail "serviceAccount.create is false: set serviceAccount.name to an existing service account" }}
{{- end }}
