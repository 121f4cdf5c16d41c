"""The tests of the format in scripts/lib/flink."""
