"""The compiler threads of Kafka's JVMs."""

import contextlib
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from tests.cluster.nodes import Node

from .common import CORES, log
from .usage import cpu_seconds, pid

HIGH_PRIORITY = -15
# Kafka is warm after two passes over the rows that beat no earlier one by more than this factor, if
# its compilers took at most this percentage of the cores in the last.
WARM_RISE, WARM_COMPILING = 1.03, 10


def compilers(nodes: list[Node]) -> dict[int, float]:
    """The CPU seconds of each, by thread id."""
    found = {}
    for node in nodes:
        for thread in Path(f"/proc/{pid(node)}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if "CompilerThre" in (thread / "comm").read_text():
                    found[int(thread.name)] = cpu_seconds(node, f"task/{thread.name}/stat")
    return found


class CompilerMeter:
    def __init__(self, nodes: list[Node]) -> None:
        self.nodes, self.started, self.before = nodes, time.monotonic(), compilers(nodes)

    def percent_of_cores(self) -> float:
        used = sum(now - self.before.get(one, 0) for one, now in compilers(self.nodes).items())
        return 100 * used / CORES / (time.monotonic() - self.started)


@contextlib.contextmanager
def compilers_first(nodes: list[Node]) -> Iterator[None]:
    """On saturated cores the compilers starve among the request threads. Needs CAP_SYS_NICE."""
    def renice(priority: int) -> None:
        for thread in compilers(nodes):
            with contextlib.suppress(PermissionError, ProcessLookupError):
                os.setpriority(os.PRIO_PROCESS, thread, priority)

    renice(HIGH_PRIORITY)
    yield
    renice(os.getpriority(os.PRIO_PROCESS, 0))


def warm(name: str, nodes: list[Node], rate_of_pass: Callable[[], float], limit_s: int) -> bool:
    """Whether two passes in a row gained at most 3 %, with little compilation, within the limit."""
    deadline, best, level_passes = time.monotonic() + limit_s, 0.0, 0
    while level_passes < 2 and time.monotonic() < deadline:
        meter = CompilerMeter(nodes)
        with compilers_first(nodes):
            rate = rate_of_pass()
        jit = meter.percent_of_cores()
        log(f"{name}'s warm-up: {rate:,.0f} a second, JIT {jit:.0f} % of the cores")
        level_passes = level_passes + 1 if rate <= WARM_RISE * best and jit <= WARM_COMPILING else 0
        best = max(best, rate)
    return level_passes == 2
