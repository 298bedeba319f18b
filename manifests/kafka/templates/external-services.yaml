{{- $external := .Values.external }}
{{- $listener := include "kafka.externalListener" . | fromJson }}
{{- range $pool := include "kafka.pools" . | fromJsonArray }}
{{- if and $listener (has "broker" .roles) }}
{{- range $ordinal := until (int .replicas) }}
{{- $pod := print $pool.statefulSet "-" $ordinal }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ print $pod "-external" | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "kafka.labels" $ | nindent 4 }}
  annotations:
    # A broker that is being drained still needs its Service.
    argocd.argoproj.io/sync-options: PruneLast=true
    {{- range $key, $value := $external.annotations }}
    {{ quote $key }}: {{ replace "{pod}" $pod $value | quote }}
    {{- end }}
spec:
  type: {{ $external.type }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
  - name: {{ lower $listener.name | replace "_" "-" | quote }}
    port: {{ $listener.port }}
    {{- if eq $external.type "NodePort" }}
    nodePort: {{ add $external.firstNodePort (dig "nodeIds" "first" 0 $pool) $ordinal }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
