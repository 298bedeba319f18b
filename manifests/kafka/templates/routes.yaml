{{- /* OpenShift's router selects the broker by the name in the handshake. */ -}}
{{- if (.Values.external.route).enabled }}
{{- $listener := include "kraftlet.kafka.externalListener" . | fromJson }}
{{- range include "kraftlet.kafka.externalAddresses" . | fromJsonArray }}
---
apiVersion: route.openshift.io/v1
kind: Route
metadata:
  name: {{ .name }}
  {{- include "kraftlet.kafka.externalMetadata" (dict "root" $ "address" . "annotations" $.Values.external.route.annotations) | nindent 2 }}
spec:
  host: {{ .host | quote }}
  to:
    kind: Service
    name: {{ .name }}-external
    weight: 100
  port:
    targetPort: {{ include "kraftlet.kafka.portName" $listener.name | quote }}
  tls:
    termination: passthrough
  wildcardPolicy: None
{{- end }}
{{- end }}
