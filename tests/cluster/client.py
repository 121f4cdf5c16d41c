"""The base of the workload's clients."""

import contextlib
import itertools
import logging
import re
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message, Producer

from tests.clients.python.protocol import KafkaFailure
from tests.clients.suite.peer import Peer

from . import CACHE, CLIENTS, checks
from .admin import Overdue, require, until
from .launch import Cluster
from .nodes import java
from .security import CLIENT

LEDGER = "ledger"
# Broker 1 leads the ledger, and its partitions fail over to both other brokers.
LEDGER_REPLICAS = ((1, 2, 3), (1, 3, 2), (1, 2, 3))
# Every broker leads a partition of each copy, and of each internal topic.
SPREAD_REPLICAS = ((1, 2, 3), (2, 3, 1), (3, 1, 2))
INDEXES = range(len(LEDGER_REPLICAS))

CALL_S = 15
TRANSACTION_TIMEOUT_MS = 10_000
TRANSACTION_RECORDS = 300
# A call times out, and then a group or a transaction waits for the client's former session.
REJOIN_S = 2 * CALL_S
# No fault excuses these errors.
FORBIDDEN = re.compile(
    "UnknownServer|OutOfOrder|InvalidRecord|CorruptRecord|OffsetOutOfRange|LogTruncation|"
    "AUTHORIZATION_FAILED|AuthorizationException|AuthenticationException|"
    "code=(UNKNOWN|OUT_OF_ORDER_SEQUENCE_NUMBER|INVALID_RECORD|INVALID_MSG|_AUTO_OFFSET_RESET),")


def client_settings(cluster: Cluster, name: str) -> dict[str, Any]:
    """For librdkafka, with timeouts that let it leave a silent broker within seconds."""
    logger = logging.Logger(name)
    handler = logging.FileHandler(cluster.directory / "clients.log")
    handler.setFormatter(logging.Formatter("%(asctime)s %(name)s %(message)s"))
    logger.addHandler(handler)
    security = cluster.security.librdkafka(CLIENT) if cluster.security else {}
    return security | {
        "bootstrap.servers": cluster.bootstrap, "client.id": name, "logger": logger,
        "socket.timeout.ms": 5000, "socket.connection.setup.timeout.ms": 3000,
        "reconnect.backoff.max.ms": 1000, "topic.metadata.refresh.interval.ms": 2000}


def adapter(cluster: Cluster, name: str, kind: str, bootstrap: str) -> Peer:
    """A client of tests/clients in a process of its own. franz-go needs `install("go")`."""
    jvm = java("128m", "warn", cluster.kafka)
    if cluster.security:
        jvm.append(f"-Dclient.properties={cluster.security.properties(CLIENT)}")
    command = {"java": [*jvm, "ClientAdapter", "consumer"],
               "franz-go": [str(CACHE / "go-clients"), "franz-go"],
               "librdkafka": [sys.executable, str(CLIENTS / "python/librdkafka.py")]}[kind]
    return Peer(name, [*command, bootstrap], cluster.directory / f"{name}.log", None)


def coordinated_by(broker: int, prefix: str) -> str:
    """A group id or transactional id whose partition that broker leads."""
    def partition(name: str) -> int:
        java_hash = 0
        for character in name:
            java_hash = (31 * java_hash + ord(character)) % 2**32
        return min(java_hash, 2**32 - java_hash) % len(SPREAD_REPLICAS)

    names = (f"{prefix}-{number}" for number in itertools.count())
    return next(name for name in names if SPREAD_REPLICAS[partition(name)][0] == broker)


class Client(threading.Thread):
    """Calls `step` until it is stopped. `progress` counts its successes."""

    pause_s = 0.3
    # How long its own timeouts and rebalances may keep it from a cluster that works again.
    recovery_s = 0

    def __init__(self, cluster: Cluster, name: str) -> None:
        super().__init__(name=name, daemon=True)
        self.cluster, self.settings = cluster, client_settings(cluster, name)
        self.over = threading.Event()
        self.progress = 0
        self.is_idle = False
        self.failure: Exception | None = None

    def run(self) -> None:
        try:
            while not self.over.wait(self.pause_s):
                try:
                    self.step()
                except (KafkaException, KafkaFailure, RuntimeError, OSError) as error:
                    self.settings["logger"].warning("recovers from %s", error)
                    is_known = any(one in str(error) for one in self.cluster.known_errors)
                    assert is_known or not FORBIDDEN.search(str(error)), error
                    self.recover()
        except Exception as failure:
            self.failure = failure
        finally:
            self.close()

    def step(self) -> None:
        raise NotImplementedError

    def recover(self) -> None:
        """Follows a step that has failed with a permitted error."""

    def close(self) -> None:
        """Runs last, in the client's thread."""

    def successes(self) -> int | None:
        """A count that rises while the client works; None while it has nothing to do."""
        return None if self.is_idle else self.progress

    def check_health(self) -> None:
        if isinstance(self.failure, checks.Anomaly):
            raise self.failure
        assert self.failure is None, f"{self.name} has failed: {self.failure!r}"

    def await_progress(self) -> None:
        """Two successes, since the first may have begun earlier."""
        self.await_count(lambda: self.progress, self.progress + 2)

    def await_count(self, count: Callable[[], int], wanted: int) -> None:
        def attempt() -> None:
            self.check_health()
            require(count() >= wanted, "no progress")

        with contextlib.suppress(Overdue):
            until(attempt, pause_s=0.05)
        checks.check_progress(f"{self.name}, in `{self.place()}`,", count(), wanted)

    def place(self) -> str:
        """The line that the client's thread executes."""
        frame = sys._current_frames().get(self.ident or 0)
        return str(frame and traceback.extract_stack(frame)[-1].line)


def poll(consumer: Consumer) -> Iterator[Message]:
    """The records that have arrived. Unlike `consume`, `poll` is safe across a rebalance."""
    for _ in range(TRANSACTION_RECORDS):
        if (message := consumer.poll(0)) is None:
            return
        if message.error():
            raise KafkaException(message.error())
        yield message


def bounded(call: Callable[..., object], *arguments: object) -> None:
    """Passes a timeout, and enforces it: librdkafka may hang after its coordinator was fenced."""
    outcome: Future[object] = Future()

    def run() -> None:
        try:
            outcome.set_result(call(*arguments, CALL_S))
        except KafkaException as error:
            outcome.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    try:
        outcome.result(CALL_S + 2)
    except TimeoutError:
        raise RuntimeError(f"librdkafka ignores the timeout of {call.__name__}") from None


def transactional(client: Client, transactional_id: str) -> Producer:
    """A librdkafka producer that has fenced its predecessor."""
    producer = Producer(client.settings | {
        "transactional.id": transactional_id, "request.timeout.ms": 4000,
        "transaction.timeout.ms": TRANSACTION_TIMEOUT_MS,
        # Otherwise it may wait for a coordinator that it has forgotten: its issue 5511.
        "metadata.recovery.strategy": "none"})
    bounded(producer.init_transactions)
    return producer
