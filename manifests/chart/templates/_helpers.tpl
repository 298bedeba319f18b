{{- /* After helm upgrade --reuse-values, any value that an earlier chart did not have is missing. Therefore the templates
repeat the defaults of values.yaml. */ -}}

{{- /* The labels and annotations of an object. */ -}}
{{- define "kraftlet.metadata" -}}
{{ include "kraftlet.metadataWith" (dict "root" .) }}
{{- end }}

{{- /* The same for an object that has .labels or .annotations of its own. */ -}}
{{- define "kraftlet.metadataWith" -}}
labels:
  {{- merge dict (.labels | default dict) (include "kraftlet.allLabels" .root | fromYaml) | toYaml | nindent 2 }}
{{- with merge dict (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "kraftlet.allLabels" -}}
{{ merge (include "kraftlet.releaseLabels" . | fromYaml) (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{- define "kraftlet.releaseLabels" -}}
app.kubernetes.io/name: kraftlet
app.kubernetes.io/instance: {{ quote .Release.Name }}
app.kubernetes.io/version: {{ quote .Chart.AppVersion }}
app.kubernetes.io/managed-by: {{ quote .Release.Service }}
{{- end }}

{{- define "kraftlet.webhookReplicas" }}{{ (.Values.replicas).webhook | default 2 }}{{ end }}

{{- define "kraftlet.signerReplicas" }}{{ (.Values.replicas).signer | default 2 }}{{ end }}

{{- define "kraftlet.priorityClass" }}{{ .Values.priorityClassName | default "system-cluster-critical" | quote }}{{ end }}

{{- define "kraftlet.webhookPort" }}{{ (.Values.webhook).port | default 9443 }}{{ end }}

{{- /* The webhook reads this CA only at its start. The hash in the name gives it new pods after a change. */ -}}
{{- define "kraftlet.clientCaConfigMap" }}kraftlet-client-ca-{{ sha256sum .Values.webhook.clientCa | trunc 10 }}{{ end }}

{{- /* These conditions print "true" or nothing. */ -}}
{{- define "kraftlet.checksDisruptions" }}{{ if ne (toString .Values.checkDisruptions) "false" }}true{{ end }}{{ end }}
