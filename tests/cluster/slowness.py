"""Faults that make a node slow, and leave it running."""

import contextlib
import fcntl
import os
import signal
import socket
import threading
from collections.abc import Callable, Iterator

from . import machine
from .disks import disk
from .faults import link
from .nodes import Node

FIFREEZE, FITHAW = 0xC004_5877, 0xC004_5878
DISCARD_PORT = 9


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


def pauses(node: Node, period_s: float = 1) -> contextlib.AbstractContextManager[None]:
    """The process is stopped for nine tenths of each period."""
    return stuttering(
        lambda: node.send(signal.SIGSTOP), lambda: node.send(signal.SIGCONT), period_s)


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
    """The node receives 3 Mbit/s, behind a queue of about a quarter of a second.

    Not every kernel has netem. So datagrams fill the queue, as far as their socket's buffer allows.
    """
    device, over = ("dev", link(node).device, "root"), threading.Event()

    def fill() -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            sender.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 100 << 10)
            while not over.is_set():
                sender.sendto(bytes(1400), (link(node).host, DISCARD_PORT))

    machine.run("tc", "qdisc", "add", *device, "tbf", "rate", "3mbit", "burst", "4k",
                "latency", "3s")
    thread = threading.Thread(target=fill, name="queue", daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()
        machine.run("tc", "qdisc", "delete", *device)
