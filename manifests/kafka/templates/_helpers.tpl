{{- /* The name of the cluster, with which the names of all objects begin. */ -}}
{{- define "kafka.fullname" }}{{ .Release.Name }}{{ end }}

{{- /* The name of the ConfigMap with the settings. */ -}}
{{- define "kafka.configMap" }}{{ .Release.Name }}{{ end }}

{{- /* Selects all Kafka pods. An application in the namespace may have the same label `app`. */ -}}
{{- define "kafka.selectorLabels" -}}
app: {{ include "kafka.fullname" . | quote }}
app.kubernetes.io/name: kafka
{{- end }}

{{- define "kafka.labels" -}}
{{ include "kafka.selectorLabels" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- /* The defaults of the security contexts, which meet the Pod Security Standard "restricted". */ -}}
{{- define "kafka.podSecurityContext" -}}
runAsNonRoot: true
seccompProfile:
  type: RuntimeDefault
{{- /* With the annotation, the platform assigns the user. */}}
{{- if not (hasKey .pool.podAnnotations "kraftlet.dev/user") }}
runAsUser: {{ has .profile (list "apache" "confluent") | ternary 1000 1001 }}
{{- end }}
{{- end }}

{{- define "kafka.securityContext" -}}
allowPrivilegeEscalation: false
capabilities:
  drop: [ALL]
{{- end }}
