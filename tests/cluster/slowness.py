"""Faults that make a node slow, and leave it running."""

import contextlib
import fcntl
import os
import signal
import threading
from collections.abc import Callable, Iterator

from . import machine
from .disks import disk
from .faults import link
from .nodes import Node

FIFREEZE, FITHAW = 0xC004_5877, 0xC004_5878


@contextlib.contextmanager
def stuttering(freeze: Callable[[], object], thaw: Callable[[], object],
               period_s: float) -> Iterator[None]:
    """Frozen for nine tenths of each period."""
    over = threading.Event()

    def run() -> None:
        while not over.wait(period_s / 10):
            freeze()
            over.wait(period_s * 9 / 10)
            thaw()

    thread = threading.Thread(target=run, name="stutter", daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def pauses(node: Node) -> contextlib.AbstractContextManager[None]:
    """The process is stopped for 0.9 s of each second."""
    return stuttering(lambda: node.send(signal.SIGSTOP), lambda: node.send(signal.SIGCONT), 1)


@contextlib.contextmanager
def slow_disk(node: Node) -> Iterator[None]:
    """A write waits for up to half a second."""
    point = os.open(disk(node).point, os.O_RDONLY)
    try:
        with stuttering(lambda: fcntl.ioctl(point, FIFREEZE), lambda: fcntl.ioctl(point, FITHAW),
                        0.5):
            yield
    finally:
        os.close(point)


@contextlib.contextmanager
def slow_link(node: Node) -> Iterator[None]:
    """The node receives 1 Mbit/s, behind a queue of half a second."""
    device = ("dev", link(node).device, "root")
    machine.run("tc", "qdisc", "add", *device, "tbf", "rate", "1mbit", "burst", "4k",
                "latency", "500ms")
    try:
        yield
    finally:
        machine.run("tc", "qdisc", "delete", *device)
