{{- include "kraftlet.kafka.forEachExternal" (list . "kraftlet.kafka.externalServices") }}

{{- define "kraftlet.kafka.externalServices" }}
{{- $external := .external }}
{{- $listener := include "kraftlet.kafka.externalListener" . | fromJson }}
{{- range include "kraftlet.kafka.externalAddresses" . | fromJsonArray }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .service }}
  {{- include "kraftlet.kafka.externalMetadata" (dict "root" $ "address" . "annotations" $external.annotations) | nindent 2 }}
spec:
  type: {{ $external.type }}
  {{- /* Another machine would forward to a broker whose certificate lacks that machine's address, which ends a Java client. */}}
  {{- with and (ne $external.type "ClusterIP") (.isOfMachine | ternary "Local" $external.externalTrafficPolicy) }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with and (eq $external.type "LoadBalancer") $external.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- if .pool }}
  # A broker leads its partitions also while its pod is not ready, as during a restart of the sidecar.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ .name }}
  {{- else }}
  selector:
    {{- include "kraftlet.kafka.selectorLabels" $ | nindent 4 }}
    broker: "true"
  {{- end }}
  ports:
  - name: {{ include "kraftlet.kafka.portName" $listener.name | quote }}
    targetPort: {{ $listener.port }}
    port: {{ .servicePort }}
    {{- if eq $external.type "NodePort" }}
    nodePort: {{ .nodePort }}
    {{- end }}
{{- end }}
{{- end }}
