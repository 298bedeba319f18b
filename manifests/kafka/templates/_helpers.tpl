{{- /* A parent chart replaces templates that have the names of its own, and such a chart is often called "kafka". */ -}}

{{- /* The name of the cluster, with which the names of all objects begin. */ -}}
{{- define "kraftlet.kafka.fullname" }}
  {{- .Values.fullnameOverride | default (list .Release.Name .Values.nameOverride | compact | join "-") }}
{{- end }}

{{- /* The name of the ConfigMap with the settings. */ -}}
{{- define "kraftlet.kafka.configMap" }}{{ include "kraftlet.kafka.fullname" . }}{{ end }}

{{- define "kraftlet.kafka.serviceAccountName" }}
  {{- (.Values.serviceAccount).name | default (include "kraftlet.kafka.fullname" .) }}
{{- end }}

{{- /* The name of a listener, as that of a port. */ -}}
{{- define "kraftlet.kafka.portName" }}{{ lower . | replace "_" "-" }}{{ end }}

{{- /* Selects all Kafka pods. An application in the namespace may have the same label `app`. */ -}}
{{- define "kraftlet.kafka.selectorLabels" -}}
app: {{ include "kraftlet.kafka.fullname" . | quote }}
app.kubernetes.io/name: kafka
{{- end }}

{{- define "kraftlet.kafka.labels" -}}
{{ include "kraftlet.kafka.selectorLabels" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "kraftlet.kafka.podLabels" -}}
{{ include "kraftlet.kafka.selectorLabels" .root }}
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
pool: {{ .pool.statefulSet | quote }}
{{- range .pool.roles }}
{{ . }}: "true"
{{- end }}
{{- with mergeOverwrite (.pool.commonLabels | default dict) .pool.podLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- /* The annotations of all objects. The argument is a list: the root, and further annotations, of which the last count.
Without PruneLast, Argo CD would delete the objects of a pool before the settings have started its drain. */ -}}
{{- define "kraftlet.kafka.annotations" }}
  {{- $annotations := deepCopy ((first .).Values.commonAnnotations | default dict) }}
  {{- range compact (rest .) }}{{ $annotations = mergeOverwrite $annotations . }}{{ end }}
  {{- $key := "argocd.argoproj.io/sync-options" }}
  {{- $options := append (get $annotations $key | splitList ",") "PruneLast=true" }}
  {{- set $annotations $key (compact $options | uniq | join ",") | toYaml }}
{{- end }}

{{- /* The defaults of the security contexts, which meet the Pod Security Standard "restricted". */ -}}
{{- define "kraftlet.kafka.podSecurityContext" -}}
runAsNonRoot: true
seccompProfile:
  type: RuntimeDefault
{{- /* With the annotation, the platform assigns the user. */}}
{{- if not (hasKey .pool.podAnnotations "kraftlet.dev/user") }}
runAsUser: {{ has .profile (list "apache" "confluent") | ternary 1000 1001 }}
{{- end }}
{{- end }}

{{- define "kraftlet.kafka.securityContext" -}}
allowPrivilegeEscalation: false
capabilities:
  drop: [ALL]
{{- end }}
