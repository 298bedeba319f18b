{{- $apiServerPorts := (.Values.networkPolicy).apiServerPorts | default (list 443 6443 8443 16443) -}}
{{- $agentPorts := (.Values.networkPolicy).agentPorts | default (list 9640) -}}
{{- if ne (toString (.Values.networkPolicy).enabled) "false" -}}
# All clients may connect, because the responses contain no secrets. The webhook connects to the API server, to DNS and to agents.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {kraftlet.dev/component: webhook}
  policyTypes: [Ingress, Egress]
  ingress:
  - ports:
    - port: {{ include "kraftlet.webhookPort" . }}
  egress:
  # The API server; add its port if it is not listed. The port of its Service does not matter here.
  - ports:
    {{- range $apiServerPorts }}
    - port: {{ . }}
    {{- end }}
  # DNS. Policies apply to the port of the pods, which is 5353 in OpenShift.
  - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 5353, protocol: UDP}, {port: 5353}]
  # The agents of pods that are to stop. Add the port of clusters with another `agent.port`.
  - to: [{namespaceSelector: {}}]
    ports:
    {{- range $agentPorts }}
    - port: {{ . }}
    {{- end }}
{{- if .Values.signer }}
---
# The pods of Kafka and of applications in any namespace may connect, because they are authenticated by their tokens. The signer
# connects to the API server and to DNS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {kraftlet.dev/component: signer}
  policyTypes: [Ingress, Egress]
  ingress:
  - ports: [{port: 9643}]
  egress:
  # The API server; add its port if it is not listed. The port of its Service does not matter here.
  - ports:
    {{- range $apiServerPorts }}
    - port: {{ . }}
    {{- end }}
  # DNS. Policies apply to the port of the pods, which is 5353 in OpenShift.
  - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 5353, protocol: UDP}, {port: 5353}]
{{- end }}
{{- end }}
