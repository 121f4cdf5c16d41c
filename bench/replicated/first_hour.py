"""The report's rows of new topics, readers and background work, on one node with its defaults."""

import contextlib
import os
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from statistics import geometric_mean

from tests.cluster import CACHE
from tests.cluster.admin import require, until
from tests.cluster.nodes import JARS, NEWEST_KAFKA, Settings

from .common import CORES, OUT, log, unused_port
from .matrix import ROWS
from .parts import (
    BACKGROUND,
    FIRST_HOUR,
    GROWTH,
    LIMIT,
    MB_S,
    MEAN,
    NEW_TOPICS,
    OFFERED,
    READ_PER_BYTE,
    RECORDS,
    SECONDS,
)
from .runner import Runner
from .scenarios import measure_disk, readings_of
from .standing import Standing, Values, costs, percentiles, run_load
from .systems import PROBE_S
from .topics import GROWING_BYTES

PARTITIONS = 6
BATCHES = "--batch-bytes 100KiB --connections 1 --no-errors"
WRITE, IN_FLIGHT = f"produce {BATCHES} --in-flight 5", "500KiB"
WRITE_S, GROWTH_S = 6, 300
# Growth ends early rather than fill more of the free space.
GROWTH_SPACE = 0.7
PROBE = "probe"
# The default pace of a node with 30 TB.
SCRUB_MB_S = 50
# Corelog prewrites only while the device is nearly idle, as at the second of these rates.
PREWRITING_RATES = {"prewriting": 1000, "prewriting-slow": 20}
# A core prewrites a file for each roll, once its logs have written 256 MiB.
PREWRITING_SEGMENT, PREWRITING_FILL = 32 << 20, min(CORES, PARTITIONS) * 768 << 20
PREWRITING_WAIT_S = 60
# Each tool's command, with its number of records. `consumer` reads those of `producer-1k`.
TOOL_LOADS = {
    "producer-1k": ("producer-perf-test --record-size 1000", 1_000_000),
    "producer-100": ("producer-perf-test --record-size 100", 5_000_000),
    "consumer": ("consumer-perf-test", 1_000_000),
    "e2e": ("e2e-latency --record-size 100", 10_000),
}
COLD_ROWS = ("cold-reader", "catch-up", "scrub")


def write(node: Standing, topic: str) -> Values:
    meter = node.meter()
    found = readings_of(
        node.run(topic, f"{WRITE} --byte-limit {GROWING_BYTES}", *node.lasting(WRITE_S)))
    return {MB_S: found["throughput"], SECONDS: found["measured for"],
            "requests/s": found["requests"]} | costs(meter)


def read(node: Standing, topic: str, consumers: int) -> Values:
    """Each consumer reads the whole topic once, and the slowest one's time counts."""
    meter = node.meter()
    found = readings_of(node.run(topic, f"fetch --readers {consumers}"))
    served_mb = found["throughput"] * found["measured for"]
    return {MB_S: found["throughput"], SECONDS: found["measured for"],
            READ_PER_BYTE: meter.read().read_bytes / 1e6 / served_mb} | costs(meter)


def read_cold(node: Standing, topic: str) -> Values:
    node.evict()
    node.settle()
    return read(node, topic, 1)


def probe(node: Standing, rate: int = 1000, seconds: float = PROBE_S) -> Values:
    """The latency from producer to consumer, in a topic of its own."""
    meter = node.meter()
    report = node.run(PROBE, f"tail --rate {rate} --record-size 100 --no-errors",
                      *node.lasting(seconds))
    return percentiles(report, "receipt") | costs(meter)


def prepare_probe(node: Standing) -> None:
    """The first write to a log, also after a restart, must not fall into a measurement."""
    node.run(node.create(PROBE, 1), "produce --records-per-batch 1 --bytes 1 --no-errors")


def beside_reader(node: Standing, topic: str, seconds: float) -> Values:
    """During one pass of about `seconds`, since evicting gigabytes would stall the probe."""
    if not node.cluster.is_kafka:
        # Otherwise Corelog would cache a range that is read again.
        restart(node, {})
    node.evict()
    node.settle()
    with ThreadPoolExecutor(1) as pool:
        probing = pool.submit(probe, node, seconds=seconds / node.scale)
        read(node, topic, 1)
        return probing.result()


def restart(node: Standing, settings: Settings) -> None:
    broker, = node.cluster.brokers
    broker.stop()
    broker.settings |= settings
    # Otherwise the scrub would resume a pass that began before the topic was written.
    (broker.data / "scrub.cursor").unlink(missing_ok=True)
    broker.start()
    prepare_probe(node)


def beside_scrub(node: Standing, megabytes: float) -> Values:
    restart(node, {"log.scrub.period.ms": max(round(1000 * megabytes / SCRUB_MB_S), 1)})
    # The scrub begins a second after the start.
    time.sleep(1.5)
    return probe(node)


def grow(node: Standing, peak: Values) -> Values:
    offered = peak[MB_S] / 2
    room_s = GROWTH_SPACE * shutil.disk_usage(OUT).free / 1e6 / offered
    seconds = min(GROWTH_S * node.scale, room_s)
    if seconds == room_s:
        log(f"the disk has room for only {seconds:.0f} s of growth")
    rate = max(round(peak["requests/s"] / 2), 1)
    with node.topic(GROWTH, PARTITIONS) as topic:
        meter = node.meter()
        report = node.run(topic, f"mixed {BATCHES} --readers 0 --tails 1 --rate {rate}",
                          *node.lasting(seconds / node.scale))
        return ({OFFERED: offered, MB_S: readings_of(report)["throughput"], SECONDS: seconds}
                | percentiles(report, "receipt") | costs(meter))


def warming_pass(node: Standing) -> float:
    prepare_probe(node)
    with node.topic("warm-up", PARTITIONS) as topic:
        rates = [write(node, topic)[MB_S], read(node, topic, 4)[MB_S]]
        batches = node.run(topic, ROWS["java-batches"].command, "--follow", *node.lasting(2))
    probe(node, 3000)
    return geometric_mean([*rates, readings_of(batches)["throughput"]])


class FirstHour:
    def __init__(self, runner: Runner, names: list[str]) -> None:
        self.runner, self.names = runner, set(names)
        if self.wants(*BACKGROUND):
            self.names.add("idle")
        # This round's `write`, by system.
        self.written: dict[str, Values] = {}
        self.last_loaded: Standing | None = None

    def wants(self, *names: str) -> bool:
        return not self.names.isdisjoint(names)

    def measure(self, name: str, system: str, load: Callable[..., Values], *args: object) -> None:
        if self.wants(name):
            with self.runner.attempt(f"{name}, {system}"):
                self.runner.record_values(f"{name}/{FIRST_HOUR}", system, load(*args))

    def turn_to(self, node: Standing | None) -> None:
        """Waits out the last load's background work. The end of a run need not wait."""
        busy, self.last_loaded = self.last_loaded or node, node
        if busy:
            with self.runner.attempt(f"settling {busy.system}"):
                busy.settle()

    def run(self) -> None:
        with self.runner.all_standing(FIRST_HOUR, warming_pass) as all_nodes:
            # A start writes to the disk too, which would lower the limits.
            self.last_loaded = all_nodes[0]
            for nodes in self.runner.rounds(all_nodes):
                self.written.clear()
                if not self.runner.options.is_page:
                    self.limits()
                for step in self.new_topic, self.tools, self.prewriting, self.growth:
                    for node in nodes:
                        with self.runner.attempt(f"{FIRST_HOUR}, {node.system}"):
                            step(node)

    def new_topic(self, node: Standing) -> None:
        system = node.system
        prepare_probe(node)
        self.turn_to(node)
        self.measure("idle", system, probe, node)
        if self.wants(*NEW_TOPICS, *COLD_ROWS, GROWTH):
            with node.topic(f"new{self.runner.round}", PARTITIONS) as topic:
                self.written[system] = write(node, topic)
                self.measure("write", system, lambda: self.written[system])
                os.sync()
                if node.cluster.is_kafka:
                    self.cold(node, topic)
            self.measure("deletion", system, probe, node)
        if self.wants(*COLD_ROWS) and not node.cluster.is_kafka:
            self.cold_copy(system)

    def cold(self, node: Standing, topic: str) -> None:
        if self.wants("cold-reader", "catch-up"):
            alone = read_cold(node, topic)
            self.measure("cold-reader", node.system, lambda: alone)
            self.measure("catch-up", node.system, beside_reader, node, topic, alone[SECONDS])

    @contextlib.contextmanager
    def second_node(self, system: str, size: float,
                    **configs: object) -> Iterator[tuple[Standing, str]]:
        """A new process, and its topic of `size` bytes."""
        self.turn_to(None)
        with self.runner.standing(system, FIRST_HOUR) as node:
            prepare_probe(node)
            topic = node.create("filled", PARTITIONS, **configs)
            node.run(topic, f"{WRITE} --bytes {size:.0f}")
            yield node, topic
        os.sync()

    def cold_copy(self, system: str) -> None:
        """Only a restart empties Corelog's memory, and the first node must stay up."""
        megabytes = self.written[system][MB_S] * self.written[system][SECONDS]
        with self.second_node(system, megabytes * 1e6) as (node, topic):
            restart(node, {})
            self.cold(node, topic)
            self.measure("scrub", system, beside_scrub, node, megabytes)

    def prewriting(self, node: Standing) -> None:
        if not node.cluster.is_kafka:
            for name, rate in PREWRITING_RATES.items():
                self.measure(name, node.system, self.beside_prewriting, node.system, rate)

    def beside_prewriting(self, system: str, rate: int) -> Values:
        spares = "corelog_disk_reclaimable_bytes"
        with self.second_node(
                system, PREWRITING_FILL, segment_bytes=PREWRITING_SEGMENT) as (node, _):
            before = node.gauge(spares)
            until(lambda: require(node.gauge(spares) > before, "no file has been prewritten"),
                  PREWRITING_WAIT_S)
            return probe(node, rate)

    def growth(self, node: Standing) -> None:
        """All systems get the same rate, so that their latencies compare."""
        if self.wants(GROWTH):
            first = self.runner.systems[0]
            require(first in self.written, f"growth needs the rate of `write` on {first}")
            self.turn_to(node)
            self.measure(GROWTH, node.system, grow, node, self.written[first])

    def tool(self, name: str, address: str, topic: str, *flags: str) -> Values:
        command, records = TOOL_LOADS[name]
        found = readings_of(run_load(
            self.runner.bench, command, "--bootstrap", address, "--topic", topic, *flags,
            "--records", f"{records * self.runner.options.scale:.0f}",
            "--jars", CACHE / JARS[NEWEST_KAFKA]))
        if name == "e2e":
            return {MEAN: found["receipt mean"] / 1000}
        return {RECORDS: found["records"]}

    def tools(self, node: Standing) -> None:
        address = node.cluster.brokers[0].address
        for names, partitions in (
                (["e2e"], 1), (["producer-1k", "consumer"], PARTITIONS),
                (["producer-100"], PARTITIONS)):
            if self.wants(*names):
                self.turn_to(node)
                with node.topic(f"{names[0]}-{self.runner.round}", partitions) as topic:
                    if not self.wants(names[0]):
                        self.tool(names[0], address, topic)
                    for name in names:
                        self.measure(name, node.system, self.tool, name, address, topic)

    def limits(self) -> None:
        self.turn_to(None)
        self.measure("write", LIMIT, self.durable_bound)
        self.measure("cold-reader", LIMIT, self.raw_read)
        for name in "producer-1k", "producer-100":
            self.measure(name, LIMIT, self.against_echo, name)

    def durable_bound(self) -> Values:
        found = measure_disk(self.runner.bench, OUT, "bound", "--bytes-in-flight", IN_FLIGHT,
                             "--seconds", f"{self.runner.options.scale:.3f}s")
        return {MB_S: found["durable bound"]}

    def raw_read(self) -> Values:
        return {MB_S: self.runner.raw_disk()["sequential read"]}

    def against_echo(self, name: str) -> Values:
        host, port = "127.0.0.1", unused_port()

        def listens() -> None:
            with socket.socket() as client:
                require(client.connect_ex((host, port)) == 0, "`echo` does not listen")

        with subprocess.Popen([self.runner.bench, "echo", "--listen", f"{host}:{port}"]) as echo:
            try:
                until(listens)
                return self.tool(name, f"{host}:{port}", name, "--partitions", str(PARTITIONS))
            finally:
                echo.kill()
