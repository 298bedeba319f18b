{{- /* The service account may watch its own settings. It has other permissions only if the settings need them. */ -}}
{{- $settings := include "kraftlet.kafka.settings" . | fromJson }}
{{- $writesEvents := dig "agent" "events" false $settings }}
{{- $usesCertManager := false }}
{{- range $settings.certificates }}
  {{- if .source.certManager }}{{ $usesCertManager = true }}{{ end }}
{{- end }}
{{- $watchesSettings := ne (toString (.Values.serviceAccount).watchSettings) "false" }}
{{- if or $watchesSettings $usesCertManager $writesEvents }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "kraftlet.kafka.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" . | nindent 4 }}
  annotations:
    {{- include "kraftlet.kafka.annotations" (list .) | nindent 4 }}
rules:
{{- if $usesCertManager }}
- apiGroups: [cert-manager.io]
  resources: [certificaterequests]
  verbs: [create, get]
{{- end }}
{{- if $writesEvents }}
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
{{- end }}
{{- if $watchesSettings }}
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ include "kraftlet.kafka.configMap" . | quote }}]
  verbs: [list, watch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "kraftlet.kafka.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" . | nindent 4 }}
  annotations:
    {{- include "kraftlet.kafka.annotations" (list .) | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "kraftlet.kafka.fullname" . | quote }}
subjects:
- kind: ServiceAccount
  name: {{ include "kraftlet.kafka.serviceAccountName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
