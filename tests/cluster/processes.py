"""Starts processes that end with this one, however it ends."""

import contextlib
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

# The kernel sends the signal when the parent *thread* ends, so one lasting thread starts them all.
PARENTS = [ThreadPoolExecutor(1)]


def spawn(command: Sequence[str | Path], **options: Any) -> "subprocess.Popen[Any]":
    """Takes the arguments of `subprocess.Popen`."""
    tied = ["setpriv", "--pdeathsig", "KILL", *command]
    return PARENTS[-1].submit(lambda: subprocess.Popen(tied, **options)).result()


@contextlib.contextmanager
def own_parent() -> Iterator[None]:
    """What is spawned meanwhile has the caller's namespaces, and ends with the block."""
    with ThreadPoolExecutor(1) as parent:
        PARENTS.append(parent)
        try:
            yield
        finally:
            PARENTS.pop()
