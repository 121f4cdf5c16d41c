"""A virtual machine's balloon reports freed memory to the host, which can stall the disk."""

import time
from pathlib import Path

# The kernel reports in passes, two seconds apart.
PASS_S, MOST_PASSES = 2.5, 12


def reports() -> list[str]:
    """The balloon's interrupt counts."""
    return [line for line in Path("/proc/interrupts").read_text().splitlines()
            if line.endswith("reporting_vq")]


def await_reports(scale: float) -> None:
    """Waits until the memory that an earlier load has freed is reported."""
    for _ in range(int(MOST_PASSES * scale) if reports() else 0):
        before = reports()
        time.sleep(PASS_S)
        if reports() == before:
            return
