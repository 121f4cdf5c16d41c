"""Compares three Corelog brokers with three Kafka brokers. See "Clusters" in bench/METHOD.md."""
