"""Clusters of real processes on one machine, and their tests. See README.md."""

import sys
from pathlib import Path

CLIENTS = Path(__file__).resolve().parent.parent / "clients"
CACHE = (CLIENTS / ".cache").resolve()

sys.path += [str(CLIENTS / name) for name in ("suite", "python", "../../scripts/lib")]
