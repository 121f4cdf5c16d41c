"""The tests of the format in integrations/flink."""
