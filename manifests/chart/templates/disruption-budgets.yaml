{{- /* A single replica has no budget, which would block the drain of its machine. */ -}}
{{- if ne (include "kraftlet.webhookReplicas" .) "1" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  minAvailable: 1
  # Replicas that are not ready must not block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {kraftlet.dev/component: webhook}
{{- end }}
{{- if and .Values.signer (ne (include "kraftlet.signerReplicas" .) "1") }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  minAvailable: 1
  # Replicas that are not ready must not block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {kraftlet.dev/component: signer}
{{- end }}
