"""The waits of a producer while a node fails or restarts, and while a cluster starts."""

import contextlib
import itertools
import random
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.cluster import CACHE, replicas
from tests.cluster.admin import Admin, NotYet, ask, connect, partitions, require, until
from tests.cluster.faults import blocked_port, link
from tests.cluster.launch import Cluster
from tests.cluster.nodes import JARS, NEWEST_KAFKA, Node
from tests.cluster.processes import spawn
from tests.cluster.records import produce

TOPIC = "failover"
# Each node leads the partition of its id less one.
REPLICAS = ((1, 2, 3), (2, 3, 1), (3, 1, 2))
SEND_PAUSE_S, RETRY_S = 0.02, 0.1
# Short, so that the producer leaves a paused leader before either system has replaced it.
TIMEOUT_S = 0.5
# A fault comes at a random phase of the heartbeats, which are up to 2 s apart.
BEFORE_S = (1.0, 3.0)
AFTER_S = 1
POLL_S = 0.01
TOPIC_ALREADY_EXISTS = 36


@dataclass(frozen=True)
class Failure:
    title: str
    signal: signal.Signals
    leads_quorum: bool
    # The most that Corelog's wait may be of Kafka's.
    goal: float


FAILURES = {
    "kill": Failure("kill -9 of a leader", signal.SIGKILL, False, 0.1),
    "kill-quorum": Failure("kill -9 of a leader that leads the quorum", signal.SIGKILL, True, 0.2),
    "pause": Failure("Paused leader", signal.SIGSTOP, False, 0.5),
    "pause-quorum": Failure("Paused leader that leads the quorum", signal.SIGSTOP, True, 0.5),
}
ROLLING = "rolling"
UNREACHABLE, DAMAGED = "unreachable", "damaged"
# Corelog only: Kafka replaces neither of these leaders.
HANDOVERS = {UNREACHABLE: "Leader that its followers cannot reach", DAMAGED: "Damaged leader"}
HANDOVER_GOAL_MS = 5000
# A byte in the value of a partition's first record.
DAMAGED_BYTE = 100
METADATA_TOPIC_ID = "AAAAAAAAAAAAAAAAAAAAAQ"


def write(leader: Node, index: int, over: socket.socket | None = None) -> None:
    """One record with acks=all."""
    code = produce(leader, TOPIC, 100, over, index).responses[0].partition_responses[0].error_code
    require(code == 0, f"{leader} responds with error {code}")


class Waits:
    """Of the records of one partition."""

    longest_s = 0.0
    # When the latest acknowledged record was first sent.
    acknowledged = 0.0

    def note(self, sent: float, acknowledged: float) -> None:
        self.longest_s = max(self.longest_s, acknowledged - sent)
        self.acknowledged = sent


class Producer(threading.Thread, Waits):
    """Writes one record after the other to a partition, and notes the longest wait.

    It has no timer but its own: librdkafka's would add up to a second to some failovers.
    """

    def __init__(self, cluster: Cluster, index: int) -> None:
        super().__init__(daemon=True)
        self.cluster, self.index = cluster, index
        self.turns = itertools.cycle(cluster.brokers)
        self.leader: Node | None = None
        self.connection: socket.socket | None = None
        self.over = threading.Event()

    def run(self) -> None:
        while not self.over.wait(SEND_PAUSE_S):
            sent = time.monotonic()
            while not self.attempt():
                if self.over.wait(RETRY_S):
                    return
            self.note(sent, time.monotonic())
        self.disconnect()

    def attempt(self) -> bool:
        """After a failure it asks for the leader: the other nodes in turn."""
        try:
            if self.leader is None or self.connection is None:
                other = next(node for node in self.turns if node is not self.leader)
                partition = partitions(other, TOPIC, TIMEOUT_S)[self.index]
                require(partition.leader >= 0, "no leader")
                self.leader = self.cluster.broker(partition.leader)
                self.connection = connect(self.leader, seconds=TIMEOUT_S)
            write(self.leader, self.index, self.connection)
        except (NotYet, OSError):
            self.disconnect()
            return False
        return True

    def disconnect(self) -> None:
        if self.connection is not None:
            self.connection.close()
        self.connection = None


@contextlib.contextmanager
def java_producer(cluster: Cluster) -> Iterator[list[Waits]]:
    """Runs Kafka's own producer with its defaults. Its clock is that of `time.monotonic`."""
    waits = [Waits() for _ in REPLICAS]
    command = ["java", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp",
               f"{CACHE}/{JARS[NEWEST_KAFKA]}/*",
               str(Path(__file__).with_name("DefaultProducer.java")),
               cluster.bootstrap, TOPIC, str(len(REPLICAS)), f"{SEND_PAUSE_S * 1000:.0f}"]
    with (open(cluster.directory / "producer.log", "w") as log,
          spawn(command, stdout=subprocess.PIPE, stderr=log, text=True) as java):
        def read() -> None:
            for line in java.stdout or []:
                index, sent_ns, acknowledged_ns = map(int, line.split())
                waits[index].note(sent_ns / 1e9, acknowledged_ns / 1e9)

        reader = threading.Thread(target=read)
        reader.start()
        try:
            await_acknowledgements(waits)
            yield waits
        finally:
            java.kill()
            reader.join()


def longest_ms(producers: Sequence[Waits]) -> float:
    return max((one.longest_s for one in producers), default=0) * 1000


def await_acknowledgements(producers: Sequence[Waits]) -> None:
    """Until each has written a record that is sent from now on."""
    now = time.monotonic()
    until(lambda: require(all(one.acknowledged > now for one in producers), "a producer is stuck"))


class Failover:
    """Each sample starts with full ISRs, preferred leaders and new producers."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.admin = cluster, Admin(cluster)
        self.admin.create(TOPIC, REPLICAS, min_insync_replicas=2)
        # A `java_producer` that runs through all samples, and its longest wait in the last one.
        self.java: list[Waits] = []
        self.java_wait_ms = 0.0

    def settle(self) -> None:
        self.admin.await_voters()
        self.admin.settle()

    def longest_wait_ms(self, disturb: Callable[[], object]) -> float:
        self.settle()
        producers = [Producer(self.cluster, index) for index in range(len(REPLICAS))]
        everyone = [*producers, *self.java]
        try:
            for producer in producers:
                producer.start()
            await_acknowledgements(everyone)
            time.sleep(random.uniform(*BEFORE_S))
            for one in everyone:
                one.longest_s = 0
            disturb()
            await_acknowledgements(everyone)
            time.sleep(AFTER_S)
            await_acknowledgements(everyone)
        finally:
            for producer in producers:
                producer.over.set()
        self.java_wait_ms = longest_ms(self.java)
        return longest_ms(producers)

    def measure(self, name: str) -> float:
        if name == ROLLING:
            return self.longest_wait_ms(self.restart_all)
        if name in HANDOVERS:
            node = random.choice(self.cluster.brokers)
            return self.unreachable_ms(node) if name == UNREACHABLE else self.damaged_ms(node)
        with contextlib.ExitStack() as away:
            return self.longest_wait_ms(lambda: away.enter_context(self.failed(FAILURES[name])))

    @contextlib.contextmanager
    def failed(self, failure: Failure) -> Iterator[None]:
        leader = self.admin.active_controller()
        node = random.choice(
            [node for node in self.cluster.brokers if (node is leader) == failure.leads_quorum])
        node.send(failure.signal)
        yield
        if failure.signal == signal.SIGSTOP:
            node.send(signal.SIGCONT)
        else:
            node.await_exit()
            node.start()
        self.admin.await_partitions(TOPIC, lambda one: node.id in one.isr)

    def unreachable_ms(self, node: Node) -> float:
        wait_ms = self.longest_wait_ms(lambda: blocked_port(self.cluster.brokers, node))
        # A restart spares the link its probation, which doubles with each relapse.
        node.stop()
        link(node).heal()
        node.start()
        return wait_ms

    def damaged_ms(self, node: Node) -> float:
        """Flips a bit in the node's first record, and reads that record until it is repaired."""
        index = node.id - 1
        self.settle()
        until(lambda: write(node, index))
        # After a restart the record comes from the disk.
        node.stop()
        node.start()

        def damage() -> None:
            segments = node.data.glob(f"topics/*/{index}/{0:020}*.log")
            path = max((one for one in segments if one.parts[-3] != METADATA_TOPIC_ID),
                       key=lambda one: one.stat().st_mtime)
            with open(path, "r+b") as file:
                file.seek(DAMAGED_BYTE)
                file.write(b"\x01")
            replicas.read(node, partitions(node, TOPIC)[index], 1)
            assert "damaged" in node.output(), f"{node} has not noticed the damage of {path}"

        return self.longest_wait_ms(damage)

    def restart_all(self) -> None:
        for node in self.cluster.brokers:
            node.stop()
            node.start()
            self.settle()


def first_record_ms(cluster: Cluster) -> float:
    """Launches the nodes, creates a topic with a replica on each, and writes one record."""
    fields = {"name": TOPIC, "num_partitions": 1, "replication_factor": len(cluster.brokers),
              "configs": [{"name": "min.insync.replicas", "value": "2"}]}
    first = cluster.brokers[0]

    def create() -> None:
        result, = ask(first, "CreateTopics", 7, topics=[fields], timeout_ms=8000).topics
        require(result.error_code in (0, TOPIC_ALREADY_EXISTS), f"creating {TOPIC}: {result}")

    def write_first() -> None:
        partition, = partitions(first, TOPIC)
        require(partition.leader >= 0, partition.describe())
        write(cluster.broker(partition.leader), 0)

    started = time.monotonic()
    for node in cluster.brokers:
        node.launch()
    for attempt in (create, write_first):
        until(attempt, pause_s=POLL_S)
    return (time.monotonic() - started) * 1000
