"""Tiered storage, backups and restores. See "Tiered storage" in ../README.md."""
