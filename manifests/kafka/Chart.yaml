apiVersion: v2
name: kraftlet-kafka
description: A Kafka cluster (KRaft) with mutual TLS that renews itself. It needs the chart kraftlet
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.30.0-0"
