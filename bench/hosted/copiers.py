"""The servers and loads of bench/mirror. A load fails unless every record arrives."""

import os
import signal
import struct
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition

from bench.replicated.common import CORES
from bench.replicated.usage import machine_ticks, steal_since
from tests.cluster import CACHE, CLIENTS
from tests.cluster.admin import READ_UNCOMMITTED, NotYet, list_offsets, partitions, until
from tests.cluster.nodes import Node

from .loads import Sample, process_seconds
from .servers import Corelog

ROOT = CLIENTS.parents[1]
PARTITIONS, RATE, LATEST, PATIENCE_S, POLL_S = 16, 1000, -1, 300, 0.03


class Kafka(Node):
    """The single node of bench/rivals."""

    kind = "kafka"

    def command(self) -> list[str]:
        settings = (f"{name}={value}" for name, value in self.settings.items())
        return [str(ROOT / "bench/rivals/kafka/start"), str(self.port), str(self.data), *settings]

    def is_ready(self) -> bool:
        try:
            partitions(self)
        except NotYet:
            return False
        return True


class MirrorMaker(Node):
    """With the JVM flags of connect-mirror-maker.sh, a task for each core, and large batches."""

    kind, ready_line = "mirror maker", "Kafka MirrorMaker started"

    def __init__(self, directory: Path, source: Node, target: Node, topic: str) -> None:
        super().__init__(1, directory)
        topics = ("", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.",
                  "offset.storage.", "status.storage.", "config.storage.")
        self.settings = {f"{one}replication.factor": 1 for one in topics}
        self.settings |= {
            "clusters": "a,b", "a.bootstrap.servers": source.address, "a->b.enabled": "true",
            "b.bootstrap.servers": target.address, "topics": topic, "tasks.max": CORES,
            "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
            "sync.group.offsets.enabled": "true", "offset.lag.max": 100_000,
            "b.plugin.discovery": "service_load", "b.session.timeout.ms": 60_000,
            "a.consumer.max.poll.records": 5000, "a.consumer.receive.buffer.bytes": -1,
            "b.producer.compression.type": "lz4", "b.producer.batch.size": 128 << 10,
            "b.producer.max.request.size": 8 << 20, "b.producer.linger.ms": 0}

    def command(self) -> list[str]:
        return ["java", "-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
                "-XX:InitiatingHeapOccupancyPercent=35", "-XX:MaxInlineLevel=15",
                "-cp", f"{CACHE}/jars/*:{CACHE}/ecosystem-jars/*",
                "org.apache.kafka.connect.mirror.MirrorMaker", str(self.properties), "--clusters=b"]


def ends(node: Node, topic: str, count: int = PARTITIONS,
         isolation: int = READ_UNCOMMITTED) -> list[int]:
    return until(lambda: list_offsets(node, topic, range(count), LATEST, isolation))


def produce(bench: Path, source: Node, topic: str, mib: int) -> None:
    done = subprocess.run(
        [bench, "produce", f"--bootstrap={source.address}", f"--topic={topic}", "--idempotent",
         f"--partitions={PARTITIONS}", "--record-size=100", "--batch-bytes=16KiB", "--no-errors",
         "--compression=lz4", "--partitions-per-request=all", f"--bytes={mib}MiB"],
        capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@dataclass(frozen=True)
class CatchUp:
    records: int
    seconds: float
    copier_cpu_s: float
    broker_cpu_s: float
    steal_percent: float


@dataclass(frozen=True)
class Flow:
    """A topic, and the process that copies it."""

    source: Node
    target: Corelog
    topic: str
    copier: int
    partitions: int = PARTITIONS

    def ends(self, node: Node) -> list[int]:
        return ends(node, self.topic, self.partitions)

    def await_copy(self) -> int:
        wanted, deadline = sum(self.ends(self.source)), time.monotonic() + PATIENCE_S
        while (copied := sum(self.ends(self.target))) < wanted:
            assert time.monotonic() < deadline, f"{self.topic} stands at {copied} of {wanted}"
            time.sleep(POLL_S)
        assert copied == wanted, f"the copy of {self.topic} has {copied - wanted} records too many"
        return copied

    def catch_up(self, bench: Path, mib: int) -> CatchUp:
        return self.copy(partial(produce, bench, self.source, self.topic, mib))

    def copy(self, fill: Callable[[], None]) -> CatchUp:
        """The backlog grows while the copier is suspended, which keeps a JVM warm."""
        before, processes = self.await_copy(), (self.copier, self.target.pids()[0])
        os.kill(self.copier, signal.SIGSTOP)
        try:
            fill()
            # Both clusters have the same disk.
            os.sync()
            cpu = {one: process_seconds(one) for one in processes}
            ticks, started = machine_ticks(), time.monotonic()
        finally:
            os.kill(self.copier, signal.SIGCONT)
        records = self.await_copy() - before
        copier, broker = (process_seconds(one) - then for one, then in cpu.items())
        return CatchUp(records, time.monotonic() - started, copier, broker, steal_since(ticks))

    def send_paced(self, records: int) -> None:
        producer = Producer({"bootstrap.servers": self.source.address, "linger.ms": 0})
        producer.list_topics(self.topic)
        started = time.monotonic()
        for number in range(records):
            due = started + number / RATE
            time.sleep(max(due - time.monotonic(), 0))
            value = struct.pack("dq84x", due, number)
            producer.produce(self.topic, value, partition=number % self.partitions)
        assert producer.flush(PATIENCE_S) == 0, "the source has not taken all records"

    def delay(self, seconds: int) -> Sample:
        """The p99 in ms, from when a record is due at the source to a consumer of the copy."""
        self.await_copy()
        records, ticks = (seconds + 1) * RATE, machine_ticks()
        delays: dict[int, float] = {}
        consumer = Consumer({"bootstrap.servers": self.target.address, "group.id": "delay",
                             "enable.auto.commit": False})
        with closing(consumer), ThreadPoolExecutor(1) as pool:
            positions = enumerate(self.ends(self.target))
            consumer.assign([TopicPartition(self.topic, *position) for position in positions])
            consumer.poll(1)
            sending = pool.submit(self.send_paced, records)
            while len(delays) < records:
                message = consumer.poll(30)
                assert message and not message.error(), f"{len(delays)} of {records} records came"
                due, number = struct.unpack_from("dq", message.value() or b"")
                delays[number] = time.monotonic() - due
            sending.result()
        # The first second has the clients' own start.
        measured = sorted(delay for number, delay in delays.items() if number >= RATE)
        return Sample(1e3 * measured[len(measured) * 99 // 100], None, steal_since(ticks))
