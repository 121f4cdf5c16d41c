"""Mirrors between two clusters: promotions under faults, a failover, and the way back."""
