"""The applications of the drill. None is restarted, and an error that reaches one fails it."""

import collections
import sys
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition

from tests.cluster.logs import last_lines

from .. import checks
from ..admin import PATIENCE_S, Admin, require, until
from ..client import INDEXES, LEDGER, SPREAD_REPLICAS, Client, poll
from ..launch import Cluster
from ..nodes import java
from ..processes import spawn
from ..queues import Queue
from ..workload import ABORT_EVERY, Ledger
from .site import Site

WORDS, COUNTS, TABLE = "words", "counts", "table"
KEYS = 20


class Application(Client):
    recovery_s = 60

    def __init__(self, site: Cluster, name: str) -> None:
        super().__init__(site, name)
        # librdkafka's default.
        self.settings["socket.timeout.ms"] = 60_000

    def recover(self) -> None:
        raise AssertionError(sys.exception())

    def stop(self) -> None:
        self.over.set()
        self.join(PATIENCE_S)
        self.check_health()


def retrying(call: Callable[[float], None]) -> None:
    """Repeats a transactional call for as long as librdkafka asks for that."""
    def attempt() -> None:
        try:
            call(30)
        except KafkaException as error:
            require(not error.args[0].retriable(), str(error))
            raise

    until(attempt)


class Transactions(Application):
    """Writes a number and a word to every partition of WORDS, and aborts some transactions."""

    def __init__(self, site: Cluster) -> None:
        super().__init__(site, "transactions")
        self.producer = Producer(self.settings | {
            "transactional.id": self.name, "transaction.timeout.ms": PATIENCE_S * 1000,
            "metadata.recovery.strategy": "none"})
        retrying(self.producer.init_transactions)
        self.turns = 0

    def step(self) -> None:
        self.turns += 1
        is_commit = self.turns % ABORT_EVERY != 0
        self.producer.begin_transaction()
        for index in INDEXES:
            word = f"word-{index}" if is_commit else "aborted"
            self.producer.produce(WORDS, word, str(self.progress), index)
        self.producer.flush(PATIENCE_S)
        self.over.wait(self.pause_s)
        retrying(self.producer.commit_transaction if is_commit else self.producer.abort_transaction)
        self.progress += is_commit


class Table(Application):
    """Overwrites the keys of a compacted topic. Some keys are written only once."""

    def __init__(self, site: Site) -> None:
        super().__init__(site, "table")
        self.producer = Producer(self.settings | {"enable.idempotence": True})
        self.latest: dict[bytes, tuple[int, bytes]] = {}

    def step(self) -> None:
        key = self.progress % KEYS or self.progress
        self.producer.produce(TABLE, str(self.progress), str(key), on_delivery=self.on_delivery)
        assert not self.producer.flush(PATIENCE_S), "a send is not acknowledged"

    def on_delivery(self, error: object, message: Message) -> None:
        assert error is None, f"a send has failed: {error}"
        self.latest[message.key()] = (self.progress, message.value())
        self.progress += 1

    def check(self) -> None:
        consumer, found = Consumer(self.settings | {"group.id": TABLE}), []
        consumer.assign([TopicPartition(TABLE, 0, 0)])

        def attempt() -> None:
            found.extend((one.key(), (one.offset(), one.value())) for one in poll(consumer))
            require(dict(found) == self.latest, f"{TABLE} has {dict(found)}, not {self.latest}")

        until(attempt)
        consumer.close()
        assert len(found) < self.progress, f"{TABLE} was never compacted"


class Group(Application):
    """Reads three topics with read_committed. Each record must be the next of its sequence."""

    def __init__(self, site: Site) -> None:
        super().__init__(site, "group")
        self.consumer = Consumer(self.settings | {
            "group.id": self.name, "auto.offset.reset": "earliest", "auto.commit.interval.ms": 1000,
            "isolation.level": "read_committed"})
        self.consumer.subscribe([LEDGER, WORDS, COUNTS])
        self.seen: dict[str, list[checks.Numbered]] = collections.defaultdict(list)

    def step(self) -> None:
        for one in poll(self.consumer):
            if one.topic() == COUNTS:
                name, number = one.key().decode(), int(one.value()) - 1
            else:
                name, number = f"{one.topic()}-{one.partition()}", int(one.key())
            checks.expect(b"aborted" not in (one.key(), one.value()), checks.ABORTED_READS, name)
            self.seen[name].append((one.offset(), number))
            if number != len(self.seen[name]) - 1:
                checks.check_sequence(name, self.seen[name])
        self.progress = min(len(self.seen[f"word-{index}"]) for index in INDEXES)

    def close(self) -> None:
        self.consumer.close()


class Applications:
    """Kafka Streams counts WORDS into COUNTS exactly once, and exits at any error. Beside it, a
    share group works through a second ledger."""

    def __init__(self, site: Site, admin: Admin) -> None:
        self.admin, self.log = admin, site.directory / "streams.log"
        for topic in (LEDGER, WORDS, COUNTS):
            admin.create(topic, SPREAD_REPLICAS, min_insync_replicas=2)
        admin.create(TABLE, SPREAD_REPLICAS[:1], cleanup_policy="compact", segment_ms=5000,
                     min_cleanable_dirty_ratio=0.01, min_compaction_lag_ms=0)
        self.ledger, self.group = Ledger(site, LEDGER, len(INDEXES)), Group(site)
        self.transactions, self.table = Transactions(site), Table(site)
        self.clients = [self.ledger, self.transactions, self.table, self.group]
        settings = site.security.java() | {
            "statestore.cache.max.bytes": 0, "commit.interval.ms": 1000,
            "state.dir": site.directory / "streams",
            # A Java coordinator on a busy machine can take longer than the default 10 s to move.
            "producer.transaction.timeout.ms": 60_000,
            # Each protocol gets some of the rounds. Kafka 3.9 is in a static one.
            "group.protocol": "classic" if site.is_static else "streams"}
        # Kafka 3.9 has no share groups.
        self.queues = [] if site.is_old else [Queue(admin, settings={"socket.timeout.ms": 60_000})]
        with open(self.log, "wb") as log:
            self.streams = spawn(
                [*java("192m", "warn", site.kafka), "WordCount", site.bootstrap, "streams", WORDS,
                 COUNTS, *(f"{name}={value}" for name, value in settings.items())],
                stdout=log, stderr=log)
        for client in (*self.clients, *self.queues):
            client.start()

    def await_progress(self) -> None:
        try:
            for client in (*self.clients, *self.queues):
                client.await_progress()
        finally:
            checks.check_exit("Kafka Streams", self.streams.poll(), last_lines(self.log))

    def check(self) -> None:
        """Every replica has each record at the offset at which it was acknowledged and read."""
        seen = [list(self.group.seen[f"{LEDGER}-{index}"]) for index in INDEXES]
        for index, records in self.ledger.check(self.admin).items():
            checks.check_present(f"{LEDGER}-{index}", records, seen[index], "read")

    def finish(self) -> str:
        self.ledger.finish()
        self.transactions.stop()
        self.table.stop()
        self.group.is_idle = True
        sent, committed = self.ledger.sent, self.transactions.progress
        ends = {f"{name}-{index}": count for index in INDEXES
                for name, count in ((LEDGER, sent), (WORDS, committed), ("word", committed))}

        def attempt() -> None:
            self.group.check_health()
            read = {name: len(self.group.seen[name]) for name in ends}
            require(read == ends, f"the group has read {read} of {ends}")
            offsets = self.admin.committed(self.group.name, LEDGER, INDEXES)
            require(set(offsets) == {sent}, f"the group has committed {offsets} of {sent}")

        until(attempt)
        self.check()
        self.table.check()
        return ", ".join([f"{sent * len(INDEXES)} ledger records", f"{committed} transactions",
                          *(queue.finish() for queue in self.queues)])

    def close(self) -> None:
        self.streams.kill()
        self.streams.wait()
        for client in self.clients:
            client.over.set()
        for queue in self.queues:
            queue.close()
