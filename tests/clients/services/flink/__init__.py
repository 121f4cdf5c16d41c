"""The tests of ../sql for the format in scripts/lib/flink."""
