{{- /* Refuses what the schema cannot check. This file renders no object. */ -}}
{{- if ne .Release.Namespace "kraftlet-system" }}
  {{- fail "kraftlet runs in the namespace kraftlet-system; want --namespace kraftlet-system" }}
{{- end }}
