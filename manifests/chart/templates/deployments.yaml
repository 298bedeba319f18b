{{- $webhook := dict "root" . "component" "webhook" -}}
{{- $signer := dict "root" . "component" "signer" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kraftlet-webhook
  namespace: kraftlet-system
  {{- include "kraftlet.metadataWith" (dict "root" . "labels" (dict "kraftlet.dev/component" "webhook")) | nindent 2 }}
spec:
  replicas: {{ include "kraftlet.webhookReplicas" . }}
  selector:
    matchLabels: {kraftlet.dev/component: webhook}
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  template:
    metadata:
      {{- include "kraftlet.podMetadata" $webhook | nindent 6 }}
    spec:
      {{- include "kraftlet.podSpec" $webhook | nindent 6 }}
      containers:
      - name: webhook
        {{- include "kraftlet.container" $webhook | nindent 8 }}
        args: [webhook]
        env:
        # The image that is injected into pods: the same as the image of this container.
        - name: KRAFTLET_IMAGE
          value: {{ quote .Values.image }}
        ports:
        - {name: https, containerPort: 9443}
        lifecycle:
          # The API server still sends requests for a moment after the pod has been removed from the Service.
          preStop: {sleep: {seconds: 5}}
        resources:
          {{- include "kraftlet.override" (list "kraftlet.webhookResources" (.Values.resources).webhook) | nindent 10 }}
{{- if .Values.signer }}
---
# The signer is the only component with access to the private keys of the CAs. One replica is the leader. The other one rejects
# requests, and the pods retry.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kraftlet-signer
  namespace: kraftlet-system
  {{- include "kraftlet.metadataWith" (dict "root" . "labels" (dict "kraftlet.dev/component" "signer")) | nindent 2 }}
spec:
  replicas: {{ include "kraftlet.signerReplicas" . }}
  selector:
    matchLabels: {kraftlet.dev/component: signer}
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  template:
    metadata:
      {{- include "kraftlet.podMetadata" $signer | nindent 6 }}
    spec:
      {{- include "kraftlet.podSpec" $signer | nindent 6 }}
      containers:
      - name: signer
        {{- include "kraftlet.container" $signer | nindent 8 }}
        args: [signer, --ca-namespace=kraftlet-ca]
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        {{- if include "kraftlet.migratesCas" . }}
        - {name: KRAFTLET_FORMER_CA_NAMESPACE, value: kraftlet-system}
        {{- end }}
        ports:
        - {name: https, containerPort: 9643}
        resources:
          {{- include "kraftlet.override" (list "kraftlet.signerResources" (.Values.resources).signer) | nindent 10 }}
{{- end }}
