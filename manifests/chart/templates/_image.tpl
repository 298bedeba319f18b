{{- /* The reference of kraftlet's image. The value `image` is a whole reference, or a map with parts that replace those of the default. */ -}}
{{- define "kraftlet.image" }}
  {{- $default := include "kraftlet.splitImage" (index .Chart.Annotations "kraftlet.dev/image") | fromYaml }}
  {{- $own := include "kraftlet.ownImage" . | fromYaml }}
  {{- $registry := (.Values.global).imageRegistry | default $own.registry }}
  {{- if and (kindIs "string" .Values.image) $own.registry }}
    {{- /* Earlier charts ignored the global registry, and their users have named theirs in this way. */}}
    {{- $registry = $own.registry }}
  {{- end }}
  {{- $repository := $own.repository | default $default.repository }}
  {{- $version := $own.version }}
  {{- if not $own.repository }}
    {{- $registry = $registry | default $default.registry }}
    {{- $version = $version | default $default.version }}
  {{- else if kindIs "map" .Values.image }}
    {{- /* The digest of the default would not fit an image of your own build. */}}
    {{- $version = $version | default (print ":" .Chart.AppVersion) }}
  {{- end }}
  {{- with $registry }}{{ trimSuffix "/" . }}/{{ end }}{{ $repository }}{{ $version }}
{{- end }}

{{- /* The parts that the value `image` names. */ -}}
{{- define "kraftlet.ownImage" }}
{{- $image := .Values.image | default dict }}
{{- if kindIs "string" $image }}
{{ include "kraftlet.splitImage" $image }}
{{- else }}
  {{- $parts := include "kraftlet.splitImage" ($image.repository | default "") | fromYaml }}
  {{- if $parts.version }}
    {{- fail (printf "image.repository ends with %s: move that part to image.tag or image.digest" $parts.version) }}
  {{- end }}
  {{- if and $parts.registry $image.registry }}
    {{- fail (printf "image.registry is set, and image.repository has the registry %s: remove one of them" $parts.registry) }}
  {{- end }}
  {{- $tag := empty $image.tag | ternary "" (print ":" $image.tag) }}
  {{- $digest := empty $image.digest | ternary "" (print "@" $image.digest) }}
registry: {{ $image.registry | default $parts.registry | quote }}
repository: {{ quote $parts.repository }}
version: {{ print $tag $digest | quote }}
{{- end }}
{{- end }}

{{- /* As for container runtimes, the first part of a reference is a registry if it has a dot or a colon, or is localhost. */ -}}
{{- define "kraftlet.splitImage" }}
{{- $registry := regexFind "^([^/]*[.:][^/]*|localhost)/" . }}
{{- $version := trimPrefix $registry . | regexFind "[:@].*" }}
registry: {{ trimSuffix "/" $registry | quote }}
repository: {{ trimPrefix $registry . | trimSuffix $version | quote }}
version: {{ quote $version }}
{{- end }}

{{- /* Charts write a pull secret either as its name or as {name: NAME}. */ -}}
{{- define "kraftlet.pullSecrets" }}
{{- $names := list }}
{{- range concat (.Values.imagePullSecrets | default list) ((.Values.global).imagePullSecrets | default list) }}
  {{- if kindIs "map" . }}
    {{- $names = append $names .name }}
  {{- else }}
    {{- $names = append $names . }}
  {{- end }}
{{- end }}
{{- range uniq $names }}
- name: {{ quote . }}
{{- end }}
{{- end }}
