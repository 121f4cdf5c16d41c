"""Reads the logs of servers."""

from pathlib import Path


def logged(log: Path, since: int = 0) -> str:
    with open(log, "rb") as file:
        file.seek(since)
        return file.read().decode(errors="replace")


def last_lines(log: Path) -> str:
    """The last errors and lines, for a failure's message."""
    lines = logged(log).splitlines()
    errors = [line for line in lines[:-6] if "ERROR" in line or "panicked" in line]
    return "\n".join([f"{log} ends:", *errors[-3:], *lines[-6:]])
