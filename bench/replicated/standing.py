"""Loads on a cluster that stays up, and the waits that keep one load out of the next."""

import contextlib
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.cluster.admin import Admin, require, until
from tests.cluster.nodes import scrape

from .balloon import await_reports
from .common import log
from .parts import BROKER_CPU, DEVICE_READS, DEVICE_WRITES, RESIDENT
from .scenarios import PERCENTILES, STEAL, take_report
from .systems import BenchCluster
from .topics import MIN_S
from .usage import Meter, resident_mib

Values = dict[str, float]

# Corelog paces deletion, and five minutes of growth leave tens of gigabytes.
FREEING_S = 1800
# A cluster is quiet after a window with less device traffic, and less of a core for each node.
QUIET_S, QUIET_BYTES, QUIET_CPU = 2, 4 << 20, 0.1
SETTLE_S = 60


def run_load(bench: Path, command: str, *flags: str | Path) -> Any:
    """The load generator's report."""
    with tempfile.TemporaryDirectory() as scratch:
        path = Path(scratch) / "load.json"
        with subprocess.Popen([bench, *command.split(), *flags, "--json", path], text=True,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as load:
            try:
                _, errors = load.communicate()
            finally:
                # After SIGKILL the load generator would leave a tool's JVM behind.
                load.terminate()
        if load.returncode != 0:
            raise ChildProcessError(f"`{command}` failed: {errors.strip()}")
        return take_report(path)


def percentiles(report: Any, kind: str) -> Values:
    found = dict(report["latencies"])[kind]
    return {f"{label}, ms": found[key] / 1000 for label, key in PERCENTILES.items()}


def costs(meter: Meter) -> Values:
    usage = meter.read()
    return {DEVICE_READS: usage.read_bytes / 1e6 / usage.seconds,
            DEVICE_WRITES: usage.written_bytes / 1e6 / usage.seconds,
            BROKER_CPU: 100 * sum(usage.cpu_seconds) / usage.seconds,
            RESIDENT: max(map(resident_mib, meter.nodes)), STEAL: usage.steal_percent}


@dataclass(frozen=True)
class Standing:
    system: str
    cluster: BenchCluster
    bench: Path
    scale: float

    def run(self, topic: str, command: str, *flags: str | Path) -> Any:
        return run_load(self.bench, command, *flags, "--topic", topic, "--existing",
                        *self.cluster.client_flags())

    def lasting(self, seconds: float, warm_up: float = 0) -> list[str]:
        return ["--seconds", f"{max(seconds * self.scale, MIN_S):.3f}s",
                "--warm-up", f"{warm_up * self.scale:.3f}s"]

    def meter(self) -> Meter:
        return Meter(self.cluster.brokers)

    def create(self, name: str, partitions: int, **configs: object) -> str:
        nodes = len(self.cluster.brokers)
        replicas = [[(one + n) % nodes + 1 for n in range(nodes)] for one in range(partitions)]
        Admin(self.cluster).create(name, replicas, **configs)
        return name

    @contextlib.contextmanager
    def topic(self, name: str, partitions: int, **configs: object) -> Iterator[str]:
        try:
            yield self.create(name, partitions, **configs)
        finally:
            for node in self.cluster.brokers:
                node.check_running()
            Admin(self.cluster).delete(name)

    def gauge(self, name: str) -> float:
        """Summed over Corelog's nodes and shards."""
        return sum(value for node in self.cluster.brokers for key, value in scrape(node).items()
                   if key.partition("{")[0] == name)

    def is_deleting(self) -> bool:
        if self.cluster.is_kafka:
            return any(any(node.data.glob("*-delete")) for node in self.cluster.brokers)
        return self.gauge("corelog_deletion_backlog_bytes") > 0

    def await_deletion(self) -> None:
        until(lambda: require(not self.is_deleting(), "deleted files remain"), FREEING_S, 0.05)
        os.sync()

    def settle(self) -> None:
        """Waits for the end of deletion, writeback, prewriting and other background work."""
        # Kafka renames a deleted topic's directories after its response.
        time.sleep(MIN_S)
        self.await_deletion()
        await_reports(self.scale)
        deadline = time.monotonic() + SETTLE_S * self.scale
        while time.monotonic() < deadline:
            meter = self.meter()
            time.sleep(QUIET_S)
            usage = meter.read()
            if (usage.read_bytes + usage.written_bytes < QUIET_BYTES
                    and max(usage.cpu_seconds) < QUIET_CPU * usage.seconds):
                return
        log(f"{self.system} or the disk is still busy, which may disturb the next load")

    def evict(self) -> None:
        """Drops the clean pages of the brokers' files from the page cache."""
        for node in self.cluster.brokers:
            for parent, _, names in os.walk(node.data):
                for name in names:
                    with contextlib.suppress(FileNotFoundError), Path(parent, name).open() as file:
                        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
