"""The scenarios, and their measurement on a running cluster."""

import json
import math
import os
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.cluster.admin import Admin, eventually, require
from tests.cluster.launch import Cluster
from tests.cluster.metadata import MetadataLog

from .failover import FAILURES, HANDOVERS, ROLLING
from .many_topics import MANY_TOPICS
from .systems import BROKERS
from .usage import Meter, pid, resident_mib

# By metric: one value, or one for each broker or sample.
Readings = dict[str, list[float]]


@dataclass(frozen=True)
class Load:
    title: str
    command: str
    warm_up_s: float


RETAINED = ("--topic-config segment.bytes=67108864 --topic-config retention.bytes=134217728"
            " --topic-config file.delete.delay.ms=1000")
# Bulk is last, so that its writeback and deletions disturb no other load.
LOADS = {
    "small": Load(
        "170 bytes, 16 in flight",
        "produce --partitions 12 --connections 96 --in-flight 16 --record-size 40"
        " --records-per-batch 1", 10),
    "latency": Load(
        "1,000 requests/s of 1 KiB",
        "open --partitions 12 --connections 12 --rate 1000 --record-size 1KiB", 5),
    "tail": Load(
        "Producer to consumer, 500/s", "tail --partitions 1 --rate 500 --record-size 1KiB", 5),
    "java-batches": Load(
        "16 KiB batches of 100-byte records",
        "produce --partitions 6 --connections 3 --in-flight 5 --partitions-per-request all"
        f" --idempotent --record-size 100 --batch-bytes 16KiB {RETAINED}", 10),
    "bulk": Load(
        "100 KiB batches",
        "produce --partitions 12 --connections 24 --in-flight 5 --batch-bytes 100KiB"
        f" {RETAINED}", 10),
}
IDLE, START, EMPTY, SATURATION = "idle", "start", "empty", "saturation"
FAILOVERS = (*FAILURES, ROLLING)
TITLES = {name: one.title for name, one in LOADS.items()} | {
    **{name: one.title for name, one in FAILURES.items()}, **HANDOVERS,
    ROLLING: "Rolling restart", START: "Start of three nodes", EMPTY: "Idle, one partition",
    SATURATION: "Saturation", MANY_TOPICS: "Many topics"}
SCENARIOS = (*TITLES, IDLE)

MEASURE_S = 10
SETTLE_S = 20
# A controller refuses an operation of more than 10,000 records.
PARTITIONS_PER_TOPIC = 1000
FILL_CONNECTIONS = 10 * BROKERS
# At least the size of a batch with one record of 1 KiB.
FILL_BATCH_BYTES = 1100

IDLE_CPU = "CPU per broker, % of a core"
IDLE_RESIDENT = "resident size per broker, MiB"
LONGEST_WAIT = "longest wait of a producer, ms"
FIRST_RECORD = "time to the first record, ms"
DISTURBANCES = ("elections of the quorum", "fenced brokers", "ISR changes")
STEAL = "steal, %"
DRIFT = "requests, second half ÷ first"
CPU_PER_GB = "CPU of all brokers per GB, s"
CPU_PER_REQUEST = "CPU of all brokers per request, µs"
IN_FLIGHT = "bytes in flight"
BOUND = "durable bound, MB/s"
OF_BOUND = "share of the durable bound"
IDLE_CORES = "idle cores, %"
CLIENT_CPU = "CPU of the client per request, µs"
MEASURED_FOR = "measured for, s"
LAG, FETCHES, TRIMMED = "peak lag, s", "fetches/s", "share of partitions trimmed"
RESETS = "offset resets"
# The load generator's readings, with their names here.
COPIED = {
    "client cpu per 1M requests": CLIENT_CPU, "measured for": MEASURED_FOR,
    "consumer peak lag": LAG, "consumer fetches": FETCHES, "partitions trimmed": TRIMMED,
    "consumer offset resets": RESETS,
    "device writes per request": "device writes per request",
    "device flushes per request": "device flushes per request",
    "mean device write": "mean device write, KiB",
}
DELETION_S = 60
PERCENTILES = {"p50": "p50_us", "p99": "p99_us", "p99.9": "p999_us"}


def take_report(path: Path) -> Any:
    """Reads the load generator's result, and removes the file, to which it would append."""
    report = json.loads(path.read_text())
    path.unlink()
    return report


def readings_of(report: Any) -> dict[str, float]:
    return {reading["name"]: reading["value"] for reading in report["readings"]}


def measure_disk(bench: Path, directory: Path, command: str, *flags: str) -> dict[str, float]:
    """The readings of the load generator's `raw` or `bound`."""
    os.sync()
    with tempfile.TemporaryDirectory(dir=directory) as scratch:
        path = Path(scratch) / "disk.json"
        done = subprocess.run([bench, command, "--dir", scratch, "--json", path, *flags],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise ChildProcessError(f"the disk cannot be measured: {done.stderr.strip()}")
        return readings_of(take_report(path))


@dataclass(frozen=True)
class Driver:
    """Runs the load generator against a cluster. `scale` multiplies all durations."""

    bench: Path
    cluster: Cluster
    scale: float

    def run(self, topic: str, command: str, *flags: str) -> None:
        done = subprocess.run(
            [str(self.bench), *command.split(), *flags, "--topic", topic, "--no-errors",
             "--bootstrap", self.cluster.brokers[0].address, "--acks", "all",
             "--replicas", str(len(self.cluster.kinds)), "--topic-config", "min.insync.replicas=2"],
            capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise ChildProcessError(f"the load on topic {topic} failed: {done.stderr.strip()}")

    def run_for(self, name: str, seconds: float, *flags: str) -> None:
        self.run(name, LOADS[name].command, "--warm-up", "0s",
                 "--seconds", f"{seconds * self.scale:.3f}s", *flags)

    def warm_jvms(self, seconds: int, names: list[str]) -> None:
        for name in names:
            self.run_for(name, seconds / len(names))

    def delete(self, topic: str) -> None:
        """Deletes the topic of a Kafka cluster, and waits until its files are gone."""
        Admin(self.cluster).delete(topic)
        eventually(lambda: require(
            not any(any(node.data.glob(f"{topic}-*")) for node in self.cluster.brokers),
            f"the files of topic {topic} remain"), DELETION_S)

    def measure_bound(self, load: Readings) -> Readings:
        """The durable bound for the bytes in flight of a closed loop."""
        bound = measure_disk(
            self.bench, self.cluster.directory, "bound", "--replicas", str(BROKERS),
            "--bytes-in-flight", f"{load[IN_FLIGHT][0]:.0f}")["durable bound"]
        return {BOUND: [bound], OF_BOUND: [load["MB/s"][0] / bound]}

    def measure_load(self, name: str, seconds: float = MEASURE_S) -> Readings:
        os.sync()
        self.run_for(name, LOADS[name].warm_up_s)
        return self.measure(name, LOADS[name].command, seconds)

    def measure(self, topic: str, command: str, seconds: float, *flags: str) -> Readings:
        path = self.cluster.directory / f"{topic}.json"
        meter = Meter(self.cluster.brokers)
        self.run(topic, command, *flags, "--warm-up", "0s", "--json", str(path),
                 "--seconds", f"{seconds * self.scale:.3f}s",
                 "--broker-pid", str(pid(self.cluster.brokers[0])))
        usage = meter.read()

        report = take_report(path)
        reported = readings_of(report)
        latencies = dict(report["latencies"])
        values = {"requests/s": reported.get("requests") or reported["achieved rate"]}
        if report["test"] == "produce":
            values["records/s"] = reported["records"]
            values["MB/s"] = reported["throughput"]
            values[IN_FLIGHT] = reported[IN_FLIGHT]
            gigabytes = reported["throughput"] * reported["measured for"] / 1000
            values[CPU_PER_GB] = sum(usage.cpu_seconds) / gigabytes
        for kind in ("answer", "receipt"):
            if kind in latencies:
                for label, key in PERCENTILES.items():
                    values[f"{kind} {label}, ms"] = latencies[kind][key] / 1000
        requests = latencies["answer"]["count"]
        values[CPU_PER_REQUEST] = sum(usage.cpu_seconds) * 1e6 / requests
        values["context switches of all brokers per request"] = usage.switches / requests
        values |= {label: reported[key] for key, label in COPIED.items() if key in reported}
        events = [second["events"] for second in report["timeline"]]
        half = len(events) // 2
        if report["test"] == "produce" and sum(events[:half]) > 0:
            values[DRIFT] = sum(events[-half:]) / sum(events[:half])
        values[IDLE_CORES] = usage.idle_percent
        values[STEAL] = usage.steal_percent
        return {metric: [value] for metric, value in values.items()}

    def measure_saturation(self, seconds: int) -> Readings:
        """The two loads without a rate limit, for half of the time each."""
        admin = Admin(self.cluster)
        log, epoch = MetadataLog(admin), admin.quorum().leader_epoch

        def disturbances() -> Readings:
            log.read()
            counts = (admin.quorum().leader_epoch - epoch, log.fencings, log.isr_changes)
            return {metric: [count] for metric, count in zip(DISTURBANCES, counts, strict=True)}

        readings = {"seconds": [seconds * self.scale]}
        for name, metric in (("small", "requests/s"), ("bulk", "MB/s")):
            try:
                readings[f"`{name}`, {metric}"] = self.measure_load(name, seconds / 2)[metric]
            except ChildProcessError as error:
                raise ChildProcessError(f"{error}; {disturbances()}") from error
        return readings | disturbances()

    def measure_empty(self) -> Readings:
        time.sleep(SETTLE_S * self.scale)
        return {IDLE_RESIDENT: [resident_mib(broker) for broker in self.cluster.brokers]}

    def measure_idle(self, partitions: int) -> Readings:
        for first in range(0, partitions, PARTITIONS_PER_TOPIC):
            self.fill(f"idle-{first}", min(PARTITIONS_PER_TOPIC, partitions - first))
        os.sync()
        time.sleep(SETTLE_S * self.scale)
        meter = Meter(self.cluster.brokers)
        time.sleep(MEASURE_S * self.scale)
        usage = meter.read()
        readings = {
            IDLE_CPU: [100 * cpu / usage.seconds for cpu in usage.cpu_seconds],
            IDLE_RESIDENT: [resident_mib(broker) for broker in self.cluster.brokers],
            STEAL: [usage.steal_percent],
        }
        # A cluster that has stopped replicating would look idle too.
        self.run("idle-0", f"produce --connections {BROKERS} --records-per-batch 1 --bytes 1")
        return readings

    def fill(self, topic: str, partitions: int) -> None:
        """Creates the topic, and replicates at least one record to each partition."""
        requests = math.ceil(partitions / FILL_CONNECTIONS) * FILL_CONNECTIONS
        self.run(topic, "produce --records-per-batch 1 --record-size 1KiB",
                 "--partitions", str(partitions), "--connections", str(FILL_CONNECTIONS),
                 "--bytes", str(requests * FILL_BATCH_BYTES))
