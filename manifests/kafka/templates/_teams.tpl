{{- /* Appends the entries of .teams to the lists of .settings, in the order of the teams' names. A team that is null or false has none. */ -}}
{{- define "kraftlet.kafka.addTeams" }}
  {{- $settings := .settings }}
  {{- $lists := dict "topics" $settings.topics "allow" ($settings.clients).allow "approvals" $settings.approvals }}
  {{- $owners := dict }}
  {{- if .teams }}{{ include "kraftlet.kafka.claimEntries" (dict "owners" $owners "owner" "settings" "lists" $lists) }}{{ end }}

  {{- range $name, $team := .teams }}
    {{- include "kraftlet.kafka.claimEntries" (dict "owners" $owners "owner" (print "teams." $name) "lists" ($team | default dict)) }}
    {{- range $key, $entries := $team | default dict }}
      {{- if $entries }}{{ $_ := set $lists $key (concat (get $lists $key | default list) $entries) }}{{ end }}
    {{- end }}
  {{- end }}

  {{- $_ := set $settings "topics" $lists.topics }}
  {{- $_ := set $settings "approvals" $lists.approvals }}
  {{- with $lists.allow }}{{ $_ := set $settings "clients" (set ($settings.clients | default dict) "allow" .) }}{{ end }}
{{- end }}

{{- /* Notes .owner for each topic and service account of .lists, and fails for one that has another owner. */ -}}
{{- define "kraftlet.kafka.claimEntries" }}
  {{- $entries := dict }}
  {{- range .lists.topics }}
    {{- /* For Kafka, these two characters are the same. */}}
    {{- $_ := set $entries (replace "." "_" .name) (print "topic " .name) }}
  {{- end }}
  {{- range .lists.allow }}
    {{- $account := print .namespace "/" .serviceAccount }}
    {{- if .serviceAccount }}{{ $_ := set $entries $account (print "service account " $account) }}{{ end }}
  {{- end }}

  {{- range $key, $entry := $entries }}
    {{- with get $.owners $key }}{{ fail (printf "%s is listed in both %s and %s: remove one of the two entries" $entry . $.owner) }}{{ end }}
    {{- $_ := set $.owners $key $.owner }}
  {{- end }}
{{- end }}
