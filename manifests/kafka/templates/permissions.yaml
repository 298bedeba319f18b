{{- /* The service account has permissions only if the settings need them. */ -}}
{{- $name := .Release.Name }}
{{- include "kafka.object" (dict "root" . "name" $name "object" (dict "apiVersion" "v1" "kind" "ServiceAccount")) }}
{{- $settings := include "kafka.settings" . | fromJson }}
{{- $rules := list }}
{{- range $settings.certificates }}
{{-   if .source.certManager }}
{{-     $rules = list (dict "apiGroups" (list "cert-manager.io") "resources" (list "certificaterequests") "verbs" (list "create" "get")) }}
{{-   end }}
{{- end }}
{{- if dig "agent" "events" false $settings }}
{{-   $rules = append $rules (dict "apiGroups" (list "events.k8s.io") "resources" (list "events") "verbs" (list "create")) }}
{{- end }}
{{- if $rules }}
{{-   $version := "rbac.authorization.k8s.io/v1" }}
{{-   include "kafka.object" (dict "root" . "name" $name "object" (dict "apiVersion" $version "kind" "Role" "rules" $rules)) }}
{{-   $role := dict "apiGroup" "rbac.authorization.k8s.io" "kind" "Role" "name" $name }}
{{-   $subjects := list (dict "kind" "ServiceAccount" "name" $name "namespace" .Release.Namespace) }}
{{-   $binding := dict "apiVersion" $version "kind" "RoleBinding" "roleRef" $role "subjects" $subjects }}
{{-   include "kafka.object" (dict "root" . "name" $name "object" $binding) }}
{{- end }}
