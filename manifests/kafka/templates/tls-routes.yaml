{{- /* A gateway in the mode Passthrough selects the broker by the name in the handshake. */ -}}
{{- if .Values.external.parentRefs }}
{{- $listener := include "kraftlet.kafka.externalListener" . | fromJson }}
{{- $host := $listener.advertisedHost | default .Values.settings.host }}
{{- $revisions := include "kraftlet.kafka.revisions" . }}
{{- range include "kraftlet.kafka.externalBrokers" . | fromJsonArray }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata:
  name: {{ .pod }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" $ | nindent 4 }}
    pool: {{ .statefulSet | quote }}
  annotations:
    kraftlet.dev/cluster: {{ include "kraftlet.kafka.configMap" $ | quote }}
    kraftlet.dev/settings-revision: {{ $revisions | quote }}
    kraftlet.dev/serves: pod/{{ .pod }}
    {{- include "kraftlet.kafka.annotations" (list $) | nindent 4 }}
spec:
  # The API server adds each group, kind and weight, and Argo CD would show that as a difference.
  parentRefs:
  {{- range $.Values.external.parentRefs }}
  {{- $parent := dict "group" "gateway.networking.k8s.io" "kind" "Gateway" }}
  {{- range $key, $value := . }}{{ $_ := set $parent $key $value }}{{ end }}
  {{- list $parent | toYaml | nindent 2 }}
  {{- end }}
  hostnames:
  - {{ include "kraftlet.kafka.expand" (dict "text" $host "broker" .) | quote }}
  rules:
  - backendRefs:
    - group: ""
      kind: Service
      name: {{ .pod }}-external
      port: {{ $listener.port }}
      weight: 1
{{- end }}
{{- end }}
