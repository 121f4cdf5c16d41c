"""The topic of one of the report's rows, and its loads."""

import contextlib
import os
from dataclasses import dataclass
from pathlib import Path

from tests.cluster.admin import Admin, ask, require, until

from .jit import CompilerMeter
from .matrix import COMPILING, JOURNALS, SPARES, STORED, Row
from .scenarios import DELETION_S, Driver, Readings
from .systems import BenchCluster

# The most that one load adds to growing logs, on all replicas together.
GROWING_BYTES = 6 << 30
MIN_S = 0.2
# Kafka's codes in IncrementalAlterConfigs.
TOPIC, SET = 2, 0


@dataclass(frozen=True)
class Topic:
    bench: Path
    cluster: BenchCluster
    name: str
    row: Row
    is_on_tmpfs: bool
    is_retained: bool
    has_consumer: bool

    @property
    def driver(self) -> Driver:
        return Driver(self.bench, self.cluster, 1)

    @property
    def directories(self) -> list[Path]:
        return [self.cluster.log_dir(node, self.is_on_tmpfs) for node in self.cluster.brokers]

    def replicas(self) -> list[Path]:
        return [path for one in self.directories for path in one.glob(f"{self.name}-*")]

    def create(self) -> None:
        nodes, partitions = self.row.nodes, list(range(self.row.partitions))
        if self.cluster.is_kafka:
            # Kafka remembers the directory for a replica that it does not have yet.
            for node, path in zip(self.cluster.brokers, self.directories, strict=True):
                ask(node, "AlterReplicaLogDirs", 2, dirs=[
                    {"path": str(path), "topics": [{"name": self.name, "partitions": partitions}]}])
        Admin(self.cluster).create(
            self.name, [[(one + n) % nodes + 1 for n in range(nodes)] for one in partitions],
            min_insync_replicas=min(nodes, 2), **(self.row.retention if self.is_retained else {}))
        if self.cluster.is_kafka:
            until(lambda: require(len(self.replicas()) == nodes * len(partitions),
                                  f"topic {self.name} is not in {self.directories}"), pause_s=0.02)

    def alter(self, values: dict[str, str]) -> None:
        configs = [{"name": name, "config_operation": SET, "value": value}
                   for name, value in values.items()]
        result, = ask(self.cluster.brokers[0], "IncrementalAlterConfigs", 1, resources=[
            {"resource_type": TOPIC, "resource_name": self.name, "configs": configs}]).responses
        if result.error_code != 0:
            raise ChildProcessError(f"{values} is refused: {result.error_message}")

    def delete(self) -> None:
        Admin(self.cluster).delete(self.name)
        until(lambda: require(not self.replicas(), f"the files of topic {self.name} remain"),
              DELETION_S, pause_s=0.02)

    def fill(self, scale: float) -> None:
        """Until retention is due in every partition. Single records would take minutes."""
        row = self.row
        size = row.partitions * (row.retention_mib + row.segment_mib) << 20
        command = row.command.replace("--records-per-batch 1", "--batch-bytes 4KiB")
        self.driver.run(self.name, command, "--bytes", f"{size * min(scale, 1):.0f}")

    def load(self, seconds: float) -> Readings:
        flags = self.row.consumer_flags.split() if self.has_consumer else []
        if not self.is_retained:
            flags += ["--byte-limit", str(GROWING_BYTES // self.row.nodes)]
        meter = CompilerMeter(self.cluster.brokers)
        readings = self.driver.measure(self.name, self.row.command, max(seconds, MIN_S), *flags)
        if self.cluster.is_kafka:
            readings[COMPILING] = [meter.percent_of_cores()]
        else:
            readings |= {JOURNALS: [self.stored_mb("journal")], SPARES: [self.stored_mb("removed")]}
        return readings | {STORED: [self.stored_mb()]}

    def stored_mb(self, folder: str = "") -> float:
        """Of the whole directories, with journals, spares and files that await deletion."""
        total = 0
        for parent, _, names in (found for one in self.directories
                                 for found in os.walk(one / folder)):
            for name in names:
                with contextlib.suppress(FileNotFoundError):
                    total += Path(parent, name).stat().st_blocks * 512
        return total / 1e6
