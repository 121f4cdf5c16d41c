"""Clusters of real processes on one machine, and their tests. See README.md."""

import subprocess
from pathlib import Path

CLIENTS = Path(__file__).resolve().parent.parent / "clients"
CACHE = (CLIENTS / ".cache").resolve()


def install(*parts: str) -> None:
    """Installs those parts of scripts/lib/client-tests.sh that are missing."""
    script = CLIENTS.parent.parent / "scripts/lib/client-tests.sh"
    subprocess.run([script, CACHE, *parts], check=True)
