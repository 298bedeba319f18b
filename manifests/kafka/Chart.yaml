apiVersion: v2
name: kraftlet-kafka
description: A Kafka cluster (KRaft) with mutual TLS and automatic certificate renewal. Requires the kraftlet chart
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.30.0-0"
