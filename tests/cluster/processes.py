"""Starts processes that end with this one, however it ends."""

import subprocess
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

# The kernel sends the signal when the parent *thread* ends, so one lasting thread starts them all.
PARENT = ThreadPoolExecutor(1)


def spawn(command: Sequence[str | Path], **options: Any) -> "subprocess.Popen[Any]":
    """Takes the arguments of `subprocess.Popen`."""
    tied = ["setpriv", "--pdeathsig", "KILL", *command]
    return PARENT.submit(lambda: subprocess.Popen(tied, **options)).result()
