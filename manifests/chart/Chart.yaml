apiVersion: v2
name: kraftlet
description: The webhook and the signer of kraftlet, which runs TLS-secured Apache Kafka (KRaft)
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.30.0-0"
