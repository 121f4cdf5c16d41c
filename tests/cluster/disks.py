"""Faults of a node's disk and files."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

from . import machine, replicas
from .commands import ask
from .launch import CORELOG
from .machine import Disk
from .nodes import Node
from .stage import Stage

MIB = 1 << 20
# `disk.reserve.bytes`, and the dirty memory of each core.
RESERVED = (16 + 8 * len(str(CORELOG["cores"]).split(","))) * MIB


def disk(node: Node) -> Disk:
    if not isinstance(node.disk, Disk):
        raise node.disk
    return node.disk


@contextlib.contextmanager
def unwritable(stage: Stage, node: Node, path: Path) -> Iterator[None]:
    """Writes to these files fail, also through open descriptors."""
    assert path.is_relative_to(disk(node).point)
    stage.expect_errors(node, "offline", "not permitted", "asks to be fenced")
    machine.run("chattr", "-R", "+i", path)
    try:
        yield
    finally:
        machine.run("chattr", "-R", "-i", path)


@contextlib.contextmanager
def frozen(node: Node) -> Iterator[None]:
    """Writes to the node's disk wait."""
    machine.run("fsfreeze", "--freeze", disk(node).point)
    try:
        yield
    finally:
        machine.run("fsfreeze", "--unfreeze", disk(node).point)


def segments(stage: Stage, node: Node, topic: str) -> list[Path]:
    return sorted(node.data.glob(f"topics/{ask(stage, f'topic describe {topic}')['id']}/0/*.log"))


def evict(stage: Stage, topic: str, *nodes: Node) -> None:
    """The records leave the journal and the memory, so that the nodes notice and log damage."""
    for node in nodes:
        stage.expect_errors(node, f"{topic}-0")
        node.stop()
        node.start()
        stage.admin.settle()


def damage(*paths: Path) -> None:
    """Changes the first record of each segment."""
    for path in paths:
        with open(path, "r+b") as file:
            file.seek(replicas.HEADER.size)
            file.write(b"\xff")
