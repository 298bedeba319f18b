{{- /* Probes of the kubelet are always allowed. The orders port listens on loopback only. */ -}}
{{- if .Values.networkPolicy.enabled }}
{{- $agentPort := dig "agent" "port" 9640 .Values.settings }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kraftlet.kafka.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" . | nindent 4 }}
  annotations:
    {{- /* Helm applies a NetworkPolicy before the settings. In an upgrade, settings-check.yaml has tried them. */}}
    {{- if not .Release.IsUpgrade }}
    kraftlet.dev/cluster: {{ include "kraftlet.kafka.configMap" . | quote }}
    kraftlet.dev/settings-revision: {{ include "kraftlet.kafka.revisions" . | quote }}
    {{- end }}
    {{- include "kraftlet.kafka.annotations" (list .) | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kraftlet.kafka.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports:
    {{- range include "kraftlet.kafka.clientPorts" . | fromJsonArray }}
    - port: {{ .port }}
    {{- end }}
    {{- with .Values.networkPolicy.clients }}
    from:
    {{- toYaml . | nindent 4 }}
    {{- end }}
  # All ports, because nodes with the former settings run until a rolling update ends.
  - from:
    - podSelector:
        matchLabels:
          {{- include "kraftlet.kafka.selectorLabels" . | nindent 10 }}
  # The webhook queries the agents before a pod is evicted, updated or removed.
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kraftlet-system
    ports:
    - port: {{ $agentPort }}
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: {{ .Values.metrics.namespace | quote }}
    ports:
    - port: {{ $agentPort }}
    {{- if .Values.metrics.jmx }}
    - port: 9404
    {{- end }}
  {{- with .Values.networkPolicy.extraIngress }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
