{{- $external := .Values.external }}
{{- $listener := include "kraftlet.kafka.externalListener" . | fromJson }}
{{- $revisions := include "kraftlet.kafka.revisions" . }}
{{- range $broker := include "kraftlet.kafka.externalBrokers" . | fromJsonArray }}
{{- $annotations := dict }}
{{- range $key, $text := $external.annotations }}
  {{- $_ := set $annotations $key (include "kraftlet.kafka.expand" (dict "text" $text "broker" $broker)) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .pod }}-external
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" $ | nindent 4 }}
    pool: {{ .statefulSet | quote }}
  annotations:
    kraftlet.dev/cluster: {{ include "kraftlet.kafka.configMap" $ | quote }}
    kraftlet.dev/settings-revision: {{ $revisions | quote }}
    # If the broker is removed, the webhook keeps this until the broker is drained.
    kraftlet.dev/serves: pod/{{ .pod }}
    {{- include "kraftlet.kafka.annotations" (list $ $annotations) | nindent 4 }}
spec:
  type: {{ $external.type }}
  # A broker leads its partitions also while its pod is not ready, as during a restart of the sidecar.
  publishNotReadyAddresses: true
  {{- with $external.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with $external.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ .pod }}
  ports:
  - name: {{ include "kraftlet.kafka.portName" $listener.name | quote }}
    targetPort: {{ $listener.port }}
    {{- if eq $external.type "LoadBalancer" }}
    port: {{ $listener.advertisedPort | default $listener.port | int }}
    {{- else }}
    port: {{ $listener.port }}
    {{- end }}
    {{- if eq $external.type "NodePort" }}
    nodePort: {{ add $external.firstNodePort .nodeId }}
    {{- end }}
{{- end }}
