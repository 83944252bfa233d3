apiVersion: v2
name: kq
description: A Kafka-compatible broker (this chart is a preview)
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.25.0-0"
