"""Finds and signals the scheduler, which is a child process of its node."""

import contextlib
import os
import signal
from collections.abc import Iterator
from pathlib import Path

from ..admin import NotYet, require, until
from ..nodes import Node
from ..stage import Stage

NAME = "corelog-sched"


def find(node: Node) -> int:
    """The process id."""
    assert node.process is not None
    for children in Path(f"/proc/{node.process.pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            for pid in children.read_text().split():
                if Path(f"/proc/{pid}/comm").read_text().strip() == NAME:
                    return int(pid)
    raise NotYet(f"{node} has no child {NAME}")


@contextlib.contextmanager
def stopped(stage: Stage, node: Node, then: signal.Signals) -> Iterator[int]:
    """The scheduler stands still during the block, which gets its process id.

    Its node kills it if that lasts 30 s. The descriptor then keeps the signal from a stranger.
    """
    stage.expect_errors(node, "(?i)scheduler has .*, and is restarted")
    pid = until(lambda: find(node))
    descriptor = os.pidfd_open(pid)
    try:
        signal.pidfd_send_signal(descriptor, signal.SIGSTOP)
        stage.note(f"stopped the scheduler of {node}")
        yield pid
    finally:
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(descriptor, then)
        os.close(descriptor)
        stage.note(f"{then.name}: the scheduler of {node}")


@contextlib.contextmanager
def replaced(stage: Stage, node: Node) -> Iterator[None]:
    """The scheduler does nothing from the start of the block, and then has a successor."""
    with stopped(stage, node, signal.SIGKILL) as pid:
        yield
    until(lambda: require(find(node) != pid, f"{node} has no new scheduler"))
