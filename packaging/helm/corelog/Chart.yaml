apiVersion: v2
name: corelog
description: A Kafka-compatible broker in one binary
type: application
# Corelog's version. tests/kubernetes/test_chart.py holds both equal to that of Cargo.toml.
version: 0.4.0-dev
appVersion: 0.4.0-dev
# A pod takes its node id from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
