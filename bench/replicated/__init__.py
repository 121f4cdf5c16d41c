"""Compares Corelog with Kafka. See "The report" and "Clusters" in bench/METHOD.md."""
