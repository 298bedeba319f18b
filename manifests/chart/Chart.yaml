apiVersion: v2
name: kraftlet
description: The webhook and the signer of kraftlet, which runs TLS-secured Apache Kafka (KRaft)
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.30.0-0"
annotations:
  # The default of the value `image`. It is not in values.yaml, because Helm cannot merge a map into a text.
  kraftlet.dev/image: kraftlet:0.11.0
