"""CPU time, context switches, resident size, steal and device traffic, from /proc and /sys."""

import contextlib
import os
import re
import time
from dataclasses import dataclass
from pathlib import Path

from tests.cluster.nodes import Node

# Positions in `machine_ticks`. Idle time includes iowait.
IDLE, STEAL = slice(3, 5), slice(7, 8)


def pid(node: Node) -> int:
    if node.process is None or not node.is_running:
        raise ChildProcessError(f"{node} has exited; see {node.log}")
    return node.process.pid


def proc_file(node: Node, name: str) -> str:
    return Path(f"/proc/{pid(node)}/{name}").read_text()


def context_switches(nodes: list[Node]) -> int:
    """Voluntary and involuntary, of the threads that are alive."""
    total = 0
    for node in nodes:
        for thread in Path(f"/proc/{pid(node)}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                status = (thread / "status").read_text()
                total += sum(map(int, re.findall(r"ctxt_switches:\s+(\d+)", status)))
    return total


def cpu_seconds(node: Node, stat: str = "stat") -> float:
    # utime and stime are fields 14 and 15. Field 2, the name, may contain spaces.
    fields = proc_file(node, stat).rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def resident_mib(node: Node) -> float:
    return int(proc_file(node, "statm").split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20


def machine_ticks() -> list[int]:
    """User, nice, system, idle, iowait, irq, softirq and steal, summed over all cores."""
    return [int(field) for field in Path("/proc/stat").read_text().split()[1:9]]


def percent_since(before: list[int], kinds: slice) -> float:
    """The share of some kinds of ticks in all that have passed."""
    ticks = [now - then for now, then in zip(machine_ticks(), before, strict=True)]
    return 100 * sum(ticks[kinds]) / max(sum(ticks), 1)


def steal_since(before: list[int]) -> float:
    return percent_since(before, STEAL)


def device_bytes() -> tuple[int, int]:
    """Read and written. Stacked devices and NVMe's hidden paths would count twice."""
    stats = [(disk / "stat").read_text().split() for disk in Path("/sys/block").iterdir()
             if (disk / "device").exists() and (disk / "hidden").read_text().strip() != "1"]
    return 512 * sum(int(one[2]) for one in stats), 512 * sum(int(one[6]) for one in stats)


@dataclass(frozen=True)
class Usage:
    seconds: float
    cpu_seconds: list[float]
    steal_percent: float
    switches: int
    idle_percent: float
    read_bytes: int
    written_bytes: int


class Meter:
    """Measures the nodes and the machine from its creation on."""

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes, self.started = nodes, time.monotonic()
        self.cpu, self.ticks = [cpu_seconds(node) for node in nodes], machine_ticks()
        self.switches, self.device = context_switches(nodes), device_bytes()

    def read(self) -> Usage:
        cpu = [cpu_seconds(node) - then for node, then in zip(self.nodes, self.cpu, strict=True)]
        steal, idle = steal_since(self.ticks), percent_since(self.ticks, IDLE)
        read, written = (now - then for now, then in zip(device_bytes(), self.device, strict=True))
        return Usage(time.monotonic() - self.started, cpu, steal,
                     context_switches(self.nodes) - self.switches, idle, read, written)
