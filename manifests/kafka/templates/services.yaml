{{- $name := .Release.Name }}
{{- $ports := include "kafka.clientPorts" . | fromJsonArray }}

{{- /* The nodes must resolve each other's names before they are ready. */}}
{{- $spec := dict "clusterIP" "None" "publishNotReadyAddresses" true "selector" (include "kafka.podLabels" . | fromJson) "ports" $ports }}
{{- include "kafka.object" (dict "root" . "name" $name "object" (dict "apiVersion" "v1" "kind" "Service" "spec" $spec)) }}

{{- $spec = dict "selector" (dict "app" $name "broker" "true") "ports" $ports }}
{{- include "kafka.object" (dict "root" . "name" (print $name "-bootstrap") "object" (dict "apiVersion" "v1" "kind" "Service" "spec" $spec)) }}

{{- $external := .Values.external }}
{{- if $external.listener }}
{{-   $port := dict }}
{{-   range $ports }}
{{-     if eq .name (lower $external.listener | replace "_" "-") }}{{ $port = . }}{{ end }}
{{-   end }}
{{-   if not $port }}{{ fail (printf "external.listener is %s; want a listener for clients in settings.listeners" $external.listener) }}{{ end }}
{{-   range .Values.settings.listeners }}
{{-     if ne (lower .name | replace "_" "-") $port.name }}{{ continue }}{{ end }}
{{-     $advertised := toString (.advertisedPort | default .port) | nospace }}
{{-     $first := int $external.firstNodePort }}
{{-     if and (eq $external.type "NodePort") (not (has $advertised (list (printf "{%d+nodeId}" $first) (printf "{nodeId+%d}" $first)))) }}
{{-       fail (printf "listener %s advertises the port %s; want advertisedPort: \"{%d+nodeId}\" for its node ports" .name $advertised $first) }}
{{-     else if and (eq $external.type "LoadBalancer") (ne $advertised (toString .port)) }}
{{-       fail (printf "listener %s advertises the port %s; want no advertisedPort, because its load balancers use %v" .name $advertised .port) }}
{{-     end }}
{{-   end }}
{{-   range $pool := include "kafka.pools" . | fromJsonArray }}
{{-     if not (has "broker" $pool.roles) }}{{ continue }}{{ end }}
{{-     range $ordinal := until (int $pool.replicas) }}
{{-       $pod := print $pool.statefulSet "-" $ordinal }}
{{-       $ownPort := deepCopy $port }}
{{-       if eq $external.type "NodePort" }}
{{-         $_ := set $ownPort "nodePort" (add $external.firstNodePort (dig "nodeIds" "first" 0 $pool) $ordinal) }}
{{-       end }}
{{- /*    A broker that is being drained still needs its Service. */}}
{{-       $annotations := dict "argocd.argoproj.io/sync-options" "PruneLast=true" }}
{{-       range $key, $value := $external.annotations }}{{ $_ := set $annotations $key (replace "{pod}" $pod $value) }}{{ end }}
{{-       $spec := dict "type" $external.type "selector" (dict "statefulset.kubernetes.io/pod-name" $pod) "ports" (list $ownPort) }}
{{-       $object := dict "apiVersion" "v1" "kind" "Service" "metadata" (dict "annotations" $annotations) "spec" $spec }}
{{-       include "kafka.object" (dict "root" $ "name" (print $pod "-external") "object" $object) }}
{{-     end }}
{{-   end }}
{{- else if or (ne $external.type "NodePort") $external.annotations }}
{{-   fail "external has no effect without external.listener" }}
{{- end }}
