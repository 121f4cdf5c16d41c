"""A cluster whose nodes' wall clocks can be set."""

import contextlib
import math
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.clients.python.protocol import Unsupported

from ..checks import Jump
from ..launch import Cluster
from ..nodes import Node


def now_ms() -> float:
    """The true time."""
    return time.time() * 1000


def set_offset(node: Node, seconds: int) -> None:
    """The node may read the file at any time."""
    following = node.directory / "clock.next"
    following.write_text(f"{seconds:+}\n")
    following.rename(node.directory / "clock")


class ClockedCluster(Cluster):
    """Each node runs under libfaketime, which its children inherit. Monotonic clocks stay true."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
        if self.library is None:
            raise Unsupported("libfaketime is missing")
        self.jumps: list[Jump] = []

    def configure(self, node: Node) -> None:
        super().configure(node)
        set_offset(node, 0)
        node.wrapper = [
            "env", f"LD_PRELOAD={self.library}", f"FAKETIME_TIMESTAMP_FILE={node.directory}/clock",
            "FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1"]

    @contextlib.contextmanager
    def jumped(self, node: Node, seconds: int) -> Iterator[None]:
        """The node's clock is ahead by so much during the block."""
        ms, before = seconds * 1000, now_ms()
        self.jumps.append(Jump(ms, (before, math.inf)))
        set_offset(node, seconds)
        set_wrong = (before, now_ms())
        self.jumps[-1] = Jump(ms, set_wrong)
        try:
            yield
        finally:
            before = now_ms()
            self.jumps[-1] = Jump(ms, set_wrong, (before, math.inf))
            set_offset(node, 0)
            self.jumps[-1] = Jump(ms, set_wrong, (before, now_ms()))
