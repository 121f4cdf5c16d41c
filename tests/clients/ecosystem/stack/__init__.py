"""The programs on top of Kafka, against a secured cluster that loses a node. See README.md."""
