{{- /* What the pods of webhook and signer have in common. The templates get the chart as .root, and the .component. */ -}}

{{- define "kraftlet.podMetadata" -}}
{{- $labels := merge dict (.root.Values.podLabels | default dict) (include "kraftlet.allLabels" .root | fromYaml) -}}
labels:
  kraftlet.dev/component: {{ .component }}
  {{- omit $labels "kraftlet.dev/component" | toYaml | nindent 2 }}
{{- with .root.Values.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "kraftlet.podSpec" -}}
{{- $values := .root.Values -}}
serviceAccountName: kraftlet-{{ .component }}
enableServiceLinks: false
priorityClassName: {{ include "kraftlet.priorityClass" .root }}
securityContext:
  {{- include "kraftlet.override" (list "kraftlet.podSecurityContext" $values.podSecurityContext) | nindent 2 }}
{{- with include "kraftlet.pullSecrets" .root }}
imagePullSecrets:
{{- . }}
{{- end }}
{{- with $values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.tolerations }}
tolerations:
{{ toYaml . }}
{{- end }}
{{- with $values.affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
topologySpreadConstraints:
{{- with $values.topologySpreadConstraints }}
{{ toYaml . }}
{{- else }}
- maxSkew: 1
  topologyKey: kubernetes.io/hostname
  whenUnsatisfiable: ScheduleAnyway
  labelSelector:
    matchLabels:
      kraftlet.dev/component: {{ .component }}
{{- end }}
{{- end }}

{{- define "kraftlet.container" -}}
image: {{ include "kraftlet.image" .root | quote }}
{{- if and (kindIs "map" .root.Values.image) .root.Values.image.pullPolicy }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
{{- end }}
readinessProbe:
  httpGet: {path: /readyz, port: https, scheme: HTTPS}
  periodSeconds: 2
  timeoutSeconds: 5
livenessProbe:
  httpGet: {path: /livez, port: https, scheme: HTTPS}
  initialDelaySeconds: 30
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
securityContext:
  {{- include "kraftlet.override" (list "kraftlet.securityContext" .root.Values.securityContext) | nindent 2 }}
{{- end }}

{{- /* Gets the name of one of the defaults below and a value, and merges the value into the default. */ -}}
{{- define "kraftlet.override" -}}
{{ mergeOverwrite (include (first .) dict | fromYaml) (last . | default dict) | toYaml }}
{{- end }}

{{- define "kraftlet.podSecurityContext" -}}
runAsNonRoot: true
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "kraftlet.securityContext" -}}
# No runAsUser: the image has the user 65532, and OpenShift accepts only the one that it assigns.
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{- define "kraftlet.webhookResources" -}}
requests: {cpu: 10m, memory: 16Mi}
# The memory calculated in src/webhook/handler.rs, with a margin.
limits: {memory: 128Mi}
{{- end }}

{{- define "kraftlet.signerResources" -}}
requests: {cpu: 10m, memory: 16Mi}
limits: {memory: 80Mi}
{{- end }}
