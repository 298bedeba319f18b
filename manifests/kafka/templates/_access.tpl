{{- /* A note for each listener of these settings whose clients have no ACL. The webhook's warning is in src/cluster/denied_clients.rs. */ -}}
{{- define "kraftlet.kafka.deniedClients" }}
  {{- $principals := without (.superUsers | default list) (print "User:" ((.agent).sasl).username) }}
  {{- range (.clients).allow }}
    {{- if or .produce .consume .groups .transactionalIds .manage .observe }}
      {{- $principals = append $principals (.principal | default "User:CN=") }}
    {{- end }}
  {{- end }}
  {{- $properties := toJson .properties | replace "org.apache.kafka.metadata.authorizer.StandardAuthorizer" "" }}
  {{- $hasOtherRules := regexMatch `(?i)no\.acl\.found":"?true|(authorizer\.class\.name|principal\.builder\.class)":"[^"]` $properties }}
  {{- $isOpen := or (eq (toString .authorizer) "none") $hasOtherRules (has "User:*" $principals) }}

  {{- $hasLogins := false }}
  {{- $hasSubjects := false }}
  {{- range without $principals "User:ANONYMOUS" }}
    {{- if not (contains "=" .) }}{{ $hasLogins = true }}{{ end }}
    {{- if or (contains "=" .) (contains "ssl.principal.mapping.rules" $properties) }}{{ $hasSubjects = true }}{{ end }}
  {{- end }}

  {{- range .listeners }}
    {{- $protocol := .securityProtocol | default "SSL" }}
    {{- $clientAuth := .clientAuth | default (eq $protocol "SSL" | ternary "required" "none") }}
    {{- $entry := `principal: "User:ANONYMOUS"` }}
    {{- $isAllowed := or (has "User:ANONYMOUS" $principals) (and (eq $clientAuth "requested") $hasSubjects) }}
    {{- if contains "SASL" $protocol }}
      {{- $entry = `principal: "User:NAME"` }}
      {{- $isAllowed = $hasLogins }}
    {{- else if eq $clientAuth "required" }}
      {{- $entry = "namespace: NAMESPACE, serviceAccount: NAME" }}
      {{- $isAllowed = $hasSubjects }}
    {{- end }}
    {{- if and (has "clients" .for) (not $isOpen) (not $isAllowed) }}

Kafka denies all clients of listener {{ .name }}, unless you create ACLs with its tools. To allow a client, add this to the values:
  settings: {clients: {allow: [{ {{- $entry }}, produce: [TOPIC], consume: [TOPIC], groups: [GROUP]}]}}
Or let all clients of all listeners do everything:
  settings: {authorizer: none}
    {{- end }}
  {{- end }}
{{- end }}
