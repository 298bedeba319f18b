{{- $image := .Values.image }}
{{- if kindIs "string" $image }}
  {{- $tagged := regexReplaceAll "@.*" $image "" }}
  {{- $tag := regexFind ":[^:/]*$" $tagged }}
  {{- fail (printf "image is a string, expected image: {repository: %s, tag: %q}, with any digest in image.digest" (trimSuffix $tag $tagged) (trimPrefix ":" $tag)) }}
{{- end }}
{{- $vendor := include "kraftlet.kafka.vendor" . }}

{{- if contains "kafka-native" $image.repository }}
  {{- fail (printf "image.repository %s has neither a JVM nor Kafka's scripts: use apache/kafka" $image.repository) }}
{{- end }}
{{- if and (not $vendor) (not $image.profile) (regexMatch "(^|/)(confluentinc/|bitnami[a-z]*/|cp-[^/]*$)" $image.repository) }}
  {{- fail (printf "the layout of image.repository %s is unknown: set image.profile" $image.repository) }}
{{- end }}
{{- if and (has $vendor (list "confluent" "bitnami")) $image.profile (ne $image.profile $vendor) }}
  {{- fail (printf "image.profile is %s, but image.repository %s does not have that profile's start script: set image.profile to %s" $image.profile $image.repository $vendor) }}
{{- end }}
{{- if and (eq $vendor "apache") (has $image.profile (list "confluent" "bitnami")) }}
  {{- fail (printf "image.profile is %s: set image.repository to an image from that vendor too" $image.profile) }}
{{- end }}
{{- if and (has $vendor (list "confluent" "strimzi")) (not $image.tag) (not $image.digest) }}
  {{- fail (printf "the tags of image.repository %s are not Kafka versions: set image.tag" $image.repository) }}
{{- end }}
{{- if and $image.digest (contains "@" ($image.tag | default "")) }}
  {{- fail "image.tag has a digest, and image.digest is set too: remove one of them" }}
{{- end }}
