{{- /* A StatefulSet for each pool. The webhook adds kraftlet's containers, Kafka's command and the preStop hook to its pods. */ -}}
{{- $name := include "kraftlet.kafka.fullname" . }}
{{- $settings := include "kraftlet.kafka.settings" . | fromJson }}
{{- $profile := include "kraftlet.kafka.imageProfile" . }}
{{- $timing := include "kraftlet.kafka.withoutNulls" .Values.readinessProbe | fromJson }}
{{- $secrets := list }}
{{- range $settings.certificates }}
  {{- with .source.secret }}{{ $secrets = append $secrets .name }}{{ end }}
{{- end }}
{{- range $index, $pool := include "kraftlet.kafka.pools" . | fromJsonArray }}
{{- $jmxOption := include "kraftlet.kafka.jmxOption" (dict "root" $ "pool" $pool) }}
{{- $revision := include "kraftlet.kafka.revision" (dict "files" $.Files "settings" $settings "pool" $pool) }}
{{- $scramSecret := and (has "broker" .roles) $.Values.scramSecret }}
{{- $ownVariables := list }}
{{- range .env }}{{ $ownVariables = append $ownVariables .name }}{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .statefulSet | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "kraftlet.kafka.labels" $ | nindent 4 }}
    pool: {{ .statefulSet | quote }}
  annotations:
    {{- with and (eq $index 0) (include "kraftlet.kafka.unusedValues" $ | trim) }}
    kraftlet.dev/unused-values: {{ quote . }}
    {{- end }}
    {{- if $.Values.stopped }}
    kraftlet.dev/stopped-replicas: {{ .replicas | quote }}
    {{- end }}
    {{- include "kraftlet.kafka.annotations" (list $ .annotations) | nindent 4 }}
spec:
  serviceName: {{ $name | quote }}
  replicas: {{ if $.Values.stopped }}0{{ else }}{{ .replicas }}{{ end }}
  podManagementPolicy: Parallel
  {{- with .minReadySeconds }}
  minReadySeconds: {{ int . }}
  {{- end }}
  selector:
    matchLabels:
      app: {{ $name | quote }}
      pool: {{ .statefulSet | quote }}
  template:
    metadata:
      labels:
        {{- include "kraftlet.kafka.podLabels" (dict "root" $ "pool" $pool) | nindent 8 }}
      annotations:
        kraftlet.dev/inject: "true"
        kraftlet.dev/cluster: {{ include "kraftlet.kafka.configMap" $ | quote }}
        kraftlet.dev/image-profile: {{ $profile }}
        kraftlet.dev/settings-revision: {{ $revision | quote }}
        {{- with $secrets }}
        kraftlet.dev/secrets: {{ join "," . | quote }}
        {{- end }}
        {{- with .agentResources }}
        kraftlet.dev/resources: {{ toJson . | quote }}
        {{- end }}
        {{- with .podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "kraftlet.kafka.serviceAccountName" $ | quote }}
      automountServiceAccountToken: {{ ($.Values.serviceAccount).automount | default false }}
      securityContext:
        {{- $defaults := include "kraftlet.kafka.podSecurityContext" (dict "pool" $pool "profile" $profile) | fromYaml }}
        {{- mergeOverwrite $defaults (omit .podSecurityContext "enabled") | toYaml | nindent 8 }}
      {{- with include "kraftlet.kafka.imagePullSecrets" $ }}
      imagePullSecrets:
      {{- . | nindent 6 }}
      {{- end }}
      {{- with .initContainers }}
      initContainers:
      {{- toYaml . | nindent 6 }}
      {{- end }}
      containers:
      - name: kafka
        image: {{ include "kraftlet.kafka.image" $ | quote }}
        imagePullPolicy: {{ $.Values.image.pullPolicy }}
        resources:
          {{- toYaml .resources | nindent 10 }}
        securityContext:
          {{- mergeOverwrite (include "kraftlet.kafka.securityContext" . | fromYaml) (omit .securityContext "enabled") | toYaml | nindent 10 }}
        # The sidecar serves it. Policies that require a probe check the StatefulSet too.
        readinessProbe:
          httpGet:
            path: /readyz
            port: {{ dig "agent" "port" 9640 $settings }}
          {{- mergeOverwrite (dict "periodSeconds" 5 "timeoutSeconds" 2 "failureThreshold" 3) $timing | toYaml | nindent 10 }}
        {{- with $.Values.livenessProbe }}
        livenessProbe:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- if $.Values.metrics.jmx }}
        ports:
        - name: jmx-metrics
          containerPort: 9404
        {{- end }}
        env:
        {{- if not (has "KAFKA_HEAP_OPTS" $ownVariables) }}
        # Kafka needs the other half of the memory for the page cache.
        - name: KAFKA_HEAP_OPTS
          value: -XX:InitialRAMPercentage=50 -XX:MaxRAMPercentage=50
        {{- end }}
        {{- if and $.Values.metrics.jmx (not (has "KAFKA_OPTS" $ownVariables)) }}
        - name: KAFKA_OPTS
          value: {{ $jmxOption | quote }}
        {{- end }}
        {{- range .env }}
        {{- if and $.Values.metrics.jmx (eq .name "KAFKA_OPTS") (not (regexMatch "-javaagent:[^ ]*(jmx|prometheus|9404)" (.value | default ""))) }}
        - name: KAFKA_OPTS
          value: {{ list .value $jmxOption | compact | join " " | quote }}
        {{- else }}
        {{- list . | toYaml | nindent 8 }}
        {{- end }}
        {{- end }}
        {{- with .envFrom }}
        envFrom:
        {{- toYaml . | nindent 8 }}
        {{- end }}
        volumeMounts:
        - name: data
          mountPath: /var/lib/kafka/data
        {{- if $scramSecret }}
        - name: scram-users
          mountPath: {{ $settings.scramUsersFolder }}
          readOnly: true
        {{- end }}
        {{- with .volumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .extraContainers }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- if or .volumes $scramSecret }}
      volumes:
      {{- end }}
      {{- with $scramSecret }}
      - name: scram-users
        secret:
          secretName: {{ quote . }}
          optional: true
      {{- end }}
      {{- with .volumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .tolerations }}
      tolerations:
      {{- toYaml . | nindent 6 }}
      {{- end }}
      affinity:
        {{- with .affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        # A preference only: a requirement could keep a pod from the machine with its disk.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: {{ $name | quote }}
                  pool: {{ .statefulSet | quote }}
        {{- end }}
      topologySpreadConstraints:
      {{- with .topologySpreadConstraints }}
      {{- toYaml . | nindent 6 }}
      {{- else }}
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: {{ $name | quote }}
            pool: {{ .statefulSet | quote }}
      {{- end }}
  updateStrategy:
    # The webhook lets each pod stop only when the cluster can spare it.
    type: RollingUpdate
    # With a partition, a pod that is deleted gets the new template.
    rollingUpdate:
      partition: 0
  volumeClaimTemplates:
  # The API server adds the kind, and Argo CD would show that as a difference.
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: {{ .storage }}
      {{- with .storageClassName }}
      storageClassName: {{ eq . "-" | ternary "" . | quote }}
      {{- end }}
  {{- range .extraVolumeClaimTemplates }}
  - apiVersion: v1
    kind: PersistentVolumeClaim
    {{- pick . "metadata" "spec" | toYaml | nindent 4 }}
  {{- end }}
{{- end }}
