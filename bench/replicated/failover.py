"""The waits of a producer while a node fails or restarts, and while a cluster starts."""

import contextlib
import functools
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Self

from cluster.admin import PATIENCE_S, Admin, ask, partitions, require, until
from cluster.launch import Cluster
from cluster.nodes import Node
from cluster.scenarios import produce
from confluent_kafka import KafkaError, Message, Producer

TOPIC = "failover"
# Each node leads the partition of its id less one.
REPLICAS = ((1, 2, 3), (2, 3, 1), (3, 1, 2))
SEND_EVERY_S = 0.02
# A fault comes at a random phase of the heartbeats, which are up to 2 s apart.
BEFORE_S = (1.0, 3.0)
AFTER_S = 1
POLL_S = 0.01
TOPIC_ALREADY_EXISTS = 36
# With its default timeouts, librdkafka would stay at a paused leader for longer than any failover.
PRODUCER = {
    "acks": "all", "enable.idempotence": False, "linger.ms": 0, "message.timeout.ms": 0,
    "retry.backoff.ms": 100, "retry.backoff.max.ms": 100,
    "reconnect.backoff.ms": 100, "reconnect.backoff.max.ms": 100,
    "topic.metadata.refresh.interval.ms": 100, "metadata.max.age.ms": 900_000,
    "request.timeout.ms": 500, "socket.timeout.ms": 500,
    "enable.sparse.connections": False, "log_level": 0,
}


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


class Probe(threading.Thread):
    """Sends records to all partitions at a fixed rate, and notes the wait of each."""

    def __init__(self, bootstrap: str) -> None:
        super().__init__(daemon=True)
        self.producer = Producer(PRODUCER | {"bootstrap.servers": bootstrap})
        self.over = threading.Event()
        self.longest_s = 0.0
        # When the latest acknowledged record of each partition was sent.
        self.acknowledged = [0.0 for _ in REPLICAS]
        self.errors: list[KafkaError] = []

    def __enter__(self) -> Self:
        self.start()
        self.await_acknowledgements()
        self.longest_s = 0.0
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self.over.set()
        self.join()
        if kind is None and (self.producer.flush(PATIENCE_S) or self.errors):
            raise ChildProcessError(f"not all records were acknowledged: {self.errors[:1]}")

    def run(self) -> None:
        while not self.over.is_set():
            sent = time.monotonic()
            for index in range(len(REPLICAS)):
                self.producer.produce(TOPIC, bytes(100), partition=index,
                                      on_delivery=functools.partial(self.on_delivery, sent))
            while (left := sent + SEND_EVERY_S - time.monotonic()) > 0:
                self.producer.poll(max(left, 0.001))

    def on_delivery(self, sent: float, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self.errors.append(error)
        else:
            self.longest_s = max(self.longest_s, time.monotonic() - sent)
            self.acknowledged[message.partition()] = sent

    def await_acknowledgements(self) -> None:
        """Until each partition has acknowledged a record that is sent from now on."""
        now = time.monotonic()
        until(lambda: require(min(self.acknowledged) > now, "the producer makes no progress"))


class Failover:
    """Each sample starts with full ISRs, preferred leaders and a new producer."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.admin = cluster, Admin(cluster)
        self.admin.create(TOPIC, REPLICAS, min_insync_replicas=2)

    def settle(self) -> None:
        self.admin.await_voters()
        self.admin.settle()

    def longest_wait_ms(self, disturb: Callable[[], None]) -> float:
        self.settle()
        with Probe(self.cluster.bootstrap) as probe:
            time.sleep(random.uniform(*BEFORE_S))
            disturb()
            probe.await_acknowledgements()
            time.sleep(AFTER_S)
        return probe.longest_s * 1000

    def measure(self, name: str) -> float:
        if name == ROLLING:
            return self.longest_wait_ms(self.restart_all)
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

    def leader() -> Node:
        partition, = partitions(first, TOPIC)
        require(partition.leader >= 0, partition.describe())
        return cluster.broker(partition.leader)

    def write() -> None:
        code = produce(leader(), TOPIC, 100).responses[0].partition_responses[0].error_code
        require(code == 0, f"the first record gets error {code}")

    started = time.monotonic()
    for node in cluster.brokers:
        node.launch()
    for attempt in (create, write):
        until(attempt, pause_s=POLL_S)
    return (time.monotonic() - started) * 1000
