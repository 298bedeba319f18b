{{- /* Probes of the kubelet are always allowed. The orders port listens on loopback only. */ -}}
{{- if .Values.networkPolicy.enabled }}
{{-   $pods := dict "matchLabels" (include "kafka.podLabels" . | fromJson) }}
{{-   $agent := dict "port" (dig "agent" "port" 9640 .Values.settings) }}
{{-   $ofClients := list }}
{{-   $ofNodes := list $agent }}
{{-   range .Values.settings.listeners }}
{{-     $ofNodes = append $ofNodes (dict "port" .port) }}
{{-     if has "clients" .for }}{{ $ofClients = append $ofClients (dict "port" .port) }}{{ end }}
{{-   end }}
{{-   $clients := dict "ports" $ofClients }}
{{-   with .Values.networkPolicy.clients }}{{ $_ := set $clients "from" . }}{{ end }}
{{-   $rules := list $clients (dict "from" (list (dict "podSelector" $pods)) "ports" $ofNodes) }}
{{- /* The webhook queries the agents before a pod is evicted, updated or removed. */}}
{{-   $ofMetrics := ternary (list $agent (dict "port" 9404)) (list $agent) .Values.metrics.jmx }}
{{-   range list (list "kraftlet-system" (list $agent)) (list .Values.metrics.namespace $ofMetrics) }}
{{-     $namespace := dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" (first .))) }}
{{-     $rules = append $rules (dict "from" (list $namespace) "ports" (last .)) }}
{{-   end }}
{{-   $spec := dict "podSelector" $pods "policyTypes" (list "Ingress") "ingress" $rules }}
{{-   $object := dict "apiVersion" "networking.k8s.io/v1" "kind" "NetworkPolicy" "spec" $spec }}
{{-   include "kafka.object" (dict "root" . "name" .Release.Name "object" $object) }}
{{- end }}
