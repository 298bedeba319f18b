{{- $replicas := add (include "kraftlet.webhookReplicas" .) (include "kraftlet.signerReplicas" .) -}}
# GKE and other distributions accept pods with this priority class outside kube-system only if their namespace has a quota for it
# (`limitedResources` of the API server). The quota is for the replicas of the webhook and the signer, and for old and
# new pods during an update.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: kraftlet-critical
  namespace: kraftlet-system
  {{- include "kraftlet.metadata" . | nindent 2 }}
spec:
  hard:
    pods: {{ mul 2 $replicas | add 2 | max 10 | quote }}
  scopeSelector:
    matchExpressions:
    - {scopeName: PriorityClass, operator: In, values: [{{ include "kraftlet.priorityClass" . }}]}
