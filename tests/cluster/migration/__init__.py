"""The drill of docs/migration.md: from Apache Kafka to Corelog alone, and back."""
