{{- $webhookPod := dict "root" . "component" "webhook" -}}
{{- $signerPod := dict "root" . "component" "signer" -}}
{{- $webhook := .Values.webhook | default dict -}}
{{- $signing := .Values.signing | default dict -}}
{{- $port := include "kraftlet.webhookPort" . -}}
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
    {{- if $webhook.hostNetwork }}
    # A new pod may need the port of an old one.
    rollingUpdate: {maxUnavailable: 1}
    {{- else }}
    rollingUpdate: {maxUnavailable: 0}
    {{- end }}
  template:
    metadata:
      {{- include "kraftlet.podMetadata" $webhookPod | nindent 6 }}
    spec:
      {{- include "kraftlet.podSpec" $webhookPod | nindent 6 }}
      {{- if $webhook.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      containers:
      - name: webhook
        {{- include "kraftlet.container" $webhookPod | nindent 8 }}
        args:
        - webhook
        {{- if ne $port "9443" }}
        - --port={{ $port }}
        {{- end }}
        {{- if $webhook.certificateSecret }}
        - --certificate-folder=/etc/kraftlet/certificate
        {{- end }}
        {{- if $webhook.clientCa }}
        - --client-ca=/etc/kraftlet/client-ca/ca.crt
        {{- end }}
        env:
        # The image that is injected into pods: the same as the image of this container.
        - name: KRAFTLET_IMAGE
          value: {{ include "kraftlet.image" . | quote }}
        ports:
        - name: https
          containerPort: {{ $port }}
        lifecycle:
          # The API server still sends requests for a moment after the pod has been removed from the Service.
          preStop: {sleep: {seconds: 5}}
        resources:
          {{- include "kraftlet.override" (list "kraftlet.webhookResources" (.Values.resources).webhook) | nindent 10 }}
      {{- if or $webhook.certificateSecret $webhook.clientCa }}
        volumeMounts:
        {{- if $webhook.certificateSecret }}
        - {name: certificate, mountPath: /etc/kraftlet/certificate, readOnly: true}
        {{- end }}
        {{- if $webhook.clientCa }}
        - {name: client-ca, mountPath: /etc/kraftlet/client-ca, readOnly: true}
        {{- end }}
      volumes:
      {{- if $webhook.certificateSecret }}
      - name: certificate
        secret:
          secretName: {{ quote $webhook.certificateSecret }}
      {{- end }}
      {{- if $webhook.clientCa }}
      - name: client-ca
        configMap:
          name: {{ include "kraftlet.clientCaConfigMap" . }}
      {{- end }}
      {{- end }}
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
      {{- include "kraftlet.podMetadata" $signerPod | nindent 6 }}
    spec:
      {{- include "kraftlet.podSpec" $signerPod | nindent 6 }}
      containers:
      - name: signer
        {{- include "kraftlet.container" $signerPod | nindent 8 }}
        args:
        - signer
        - --ca-namespace=kraftlet-ca
        {{- if $signing.anyAddress }}
        - --any-address
        {{- end }}
        {{- with $signing.maxLeafLifetime }}
        - --max-leaf-lifetime={{ . }}
        {{- end }}
        {{- with $signing.maxClientLifetime }}
        - --max-client-lifetime={{ . }}
        {{- end }}
        {{- with $signing.caLifetime }}
        - --ca-lifetime={{ . }}
        {{- end }}
        {{- with $signing.caRenewAtPercent }}
        - --ca-renew-at-percent={{ . }}
        {{- end }}
        {{- with $signing.trustFirst }}
        - --trust-first={{ . }}
        {{- end }}
        {{- range $cluster, $names := .Values.allowedNames }}
        {{- range $names }}
        - {{ printf "--allowed-name=%s=%s" $cluster . | quote }}
        {{- end }}
        {{- end }}
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        {{- if .Values.migrateCas }}
        - {name: KRAFTLET_FORMER_CA_NAMESPACE, value: kraftlet-system}
        {{- end }}
        ports:
        - {name: https, containerPort: 9643}
        resources:
          {{- include "kraftlet.override" (list "kraftlet.signerResources" (.Values.resources).signer) | nindent 10 }}
{{- end }}
