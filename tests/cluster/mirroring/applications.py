"""The clients that move from the source to the copy."""

import itertools
import time
from collections.abc import Iterable, Sequence

from confluent_kafka import Producer
from kafka.record.memory_records import MemoryRecordsBuilder

from .. import checks
from ..admin import PATIENCE_S, ask, require, until
from ..client import INDEXES, LEDGER, LEDGER_REPLICAS, SPREAD_REPLICAS, Client, client_settings
from ..commands import ask as ask_corelog
from ..migration.applications import retrying
from ..queues import Queue
from ..stage import Stage
from ..workload import Copier, JavaCopier, Ledger, RdkafkaCopier, Reader, compare
from . import logs
from .sites import ZooKeeperCluster

VARIED, TABLE, TWINS, UPGRADED = "varied", "table", "twins", "format-rising"
COMPACTED = {"cleanup_policy": "compact", "segment_ms": 2000, "min_cleanable_dirty_ratio": 0.01,
             "min_compaction_lag_ms": 0}
TOPICS = {VARIED: {}, TABLE: COMPACTED, "stamped": {"message_timestamp_type": "LogAppendTime"}}
FORMATS = FORMAT_0, FORMAT_1, FORMAT_2 = "0.9.0", "0.10.2", "2.8"
OLD_TOPICS = {
    "format-0": {"message_format_version": FORMAT_0},
    UPGRADED: {"message_format_version": FORMAT_0},
    **{f"format-1-{name}": configs | {"message_format_version": FORMAT_1}
       for name, configs in TOPICS.items()}}
BATCH_RECORDS, KEYS, TOMBSTONE_EVERY = 5, 23, 7


class Writer:
    """An idempotent producer, which writes to partition 0 and waits."""

    def __init__(self, stage: Stage, transactional_id: str | None = None) -> None:
        settings = client_settings(stage.cluster, "writer") | {"enable.idempotence": True}
        if transactional_id:
            settings |= {"transactional.id": transactional_id, "transaction.timeout.ms": 600_000,
                         "metadata.recovery.strategy": "none"}
        self.producer, self.is_transactional = Producer(settings), bool(transactional_id)
        if transactional_id:
            retrying(self.producer.init_transactions)

    def send(self, topic: str, *keys: str) -> list[str]:
        """Returns the errors, and leaves a transaction open."""
        results = []
        if self.is_transactional:
            self.producer.begin_transaction()
        for key in keys:
            self.producer.produce(topic, key, key, 0, lambda error, _: results.append(error))
        assert not self.producer.flush(PATIENCE_S), f"a send to {topic} has no result"
        return [error.name() for error in results if error]

    def commit(self) -> None:
        if self.is_transactional:
            retrying(self.producer.commit_transaction)

    def write(self, topic: str, *keys: str) -> None:
        assert not (errors := self.send(topic, *keys)), f"writing to {topic}: {errors}"
        self.commit()


class Twins:
    """Producers of the target. The source gets a batch with the id, the epoch and the sequence of
    each one's first batch, which the target must not take for a duplicate."""

    def __init__(self, source: Stage, target: Stage) -> None:
        self.target, self.writers = target, [Writer(target), Writer(target, TWINS)]
        target.admin.create("probe", SPREAD_REPLICAS[:1])
        source.admin.create(TWINS, SPREAD_REPLICAS[:1])
        for writer in self.writers:
            writer.write("probe", "id")
        for record in logs.consume(target, ["probe"], logs.COMMITTED)["probe", 0]:
            until(lambda record=record: self.imitate(source, *record.producer))

    @staticmethod
    def imitate(source: Stage, producer: int, epoch: int) -> None:
        batch = MemoryRecordsBuilder(
            2, 0, 1000, producer_id=producer, producer_epoch=epoch, base_sequence=0)
        batch.append(timestamp=None, key=b"mirrored", value=b"")
        batch.close()
        (leader, _), = logs.leaders(source, TWINS)
        parts = [{"index": 0, "records": bytes(batch.buffer())}]
        response = ask(leader, "Produce", 9, transactional_id=None, acks=-1, timeout_ms=8000,
                       topic_data=[{"name": TWINS, "partition_data": parts}])
        require(response.responses[0].partition_responses[0].error_code == 0, str(response))

    def check(self) -> None:
        for writer in self.writers:
            writer.write(TWINS, "new")
        found = logs.consume(self.target, [TWINS], logs.COMMITTED)[TWINS, 0]
        checks.expect([one.key for one in found] == [b"mirrored"] * 2 + [b"new"] * 2,
                      checks.LOST_MESSAGES, f"{TWINS} has {found}")
        ids = [one.producer for one in found]
        assert ids[:2] == ids[2:], f"the producers are no twins: {ids}"


class Variety(Client):
    """Writes batches of each codec in turn, with headers, tombstones and unordered timestamps.
    The old formats have no headers, no zstd and no producer ids."""

    pause_s = 0.5

    def __init__(self, stage: Stage, topics: Iterable[str], is_old: bool = False) -> None:
        super().__init__(stage.cluster, "variety")
        self.topics, self.is_old, self.numbers = list(topics), is_old, itertools.count()
        self.codecs = logs.CODECS[:-1] if is_old else logs.CODECS
        self.producers = [
            Producer(self.settings | {"compression.type": codec, "enable.idempotence": not is_old,
                                      "linger.ms": 100, "request.timeout.ms": 4000})
            for codec in self.codecs]

    def step(self) -> None:
        producer = self.producers[self.progress % len(self.producers)]
        for number in itertools.islice(self.numbers, BATCH_RECORDS):
            headers = [("n", str(number)), ("n", b"\xff\0"), ("größe", b""), ("null", None)]
            for topic in self.topics:
                producer.produce(
                    topic, f"{number} " * 50 if number % TOMBSTONE_EVERY else None,
                    str(number % KEYS or number), 0,
                    timestamp=int(time.time() * 1000) - number % 3 * 100,
                    headers=None if self.is_old else headers[:number % 5])
        assert not producer.flush(PATIENCE_S), "a send has no result"
        self.progress += 1


def stop(clients: Sequence[Client]) -> None:
    for client in clients:
        client.over.set()
    for client in clients:
        client.join(PATIENCE_S)
        client.check_health()


class Applications:
    """A ledger, its reader, its transactional copies and a queue, in one cluster. They continue
    the work of the `former` ones, and know nothing of those but the ledgers' numbers."""

    def __init__(self, stage: Stage, former: "Applications | None" = None) -> None:
        assert stage.running is not None
        self.stage, cluster = stage, stage.cluster
        self.is_old: bool = former.is_old if former else isinstance(cluster, ZooKeeperCluster)
        self.copiers: list[Copier] = [RdkafkaCopier(cluster)]
        self.varieties = [Variety(stage, TOPICS)]
        self.queues: list[Queue] = []
        if self.is_old:
            self.varieties.append(Variety(stage, OLD_TOPICS, is_old=True))
        else:
            self.copiers.append(JavaCopier(cluster))
            self.queues.append(Queue(stage.admin, kinds=["librdkafka"]))
        self.ledger = Ledger(cluster, LEDGER, len(INDEXES))
        self.ledgers = [self.ledger, *(queue.writer for queue in self.queues)]
        self.topics = [one.topic for one in (*self.ledgers, *self.copiers)] + [
            topic for one in self.varieties for topic in one.topics]
        if former:
            for ledger, earlier in zip(self.ledgers, former.ledgers, strict=True):
                ledger.sent, ledger.acknowledged = earlier.sent, earlier.acknowledged
            for queue, earlier in zip(self.queues, former.queues, strict=True):
                queue.finished = earlier.finished
        else:
            self.create_topics()
        self.reader = Reader(cluster)
        self.reader.may_read_stale = True
        self.clients = [self.ledger, *self.varieties, self.reader, *self.copiers]
        stage.running.callback(self.close)
        for client in (*self.clients, *self.queues):
            client.start()
        self.await_progress()

    def create_topics(self) -> None:
        admin = self.stage.admin
        admin.create(LEDGER, LEDGER_REPLICAS)
        for copier in self.copiers:
            admin.create(copier.topic, SPREAD_REPLICAS)
        for topic, configs in (TOPICS | OLD_TOPICS).items():
            if topic in self.topics:
                admin.create(topic, SPREAD_REPLICAS[:1], **configs)

    def await_progress(self) -> None:
        for client in (*self.clients, *self.queues):
            client.await_progress()

    def leave_backlog(self) -> None:
        """Stops the consumers, and later the producers."""
        stop([self.reader, *self.copiers])
        for queue in self.queues:
            queue.pause(True)
        for ledger in self.ledgers:
            ledger.await_count(ledger.successes, ledger.sent + 20)
            ledger.finish()
        stop(self.varieties)
        self.close()

    def positions(self, stage: Stage) -> dict[str, list[int]]:
        """Where each group and queue would continue in that cluster."""
        found = {one.group: stage.admin.committed(one.group, LEDGER, INDEXES)
                 for one in (self.reader, *self.copiers)}
        for queue in self.queues:
            rows = ask_corelog(stage, f"group describe {queue.name}")["partitions"]
            found[queue.name] = [one["start"] for one in rows]
        return found

    def check_resumed(self, positions: dict[str, list[int]]) -> None:
        firsts = {self.reader.group: [min(set(seen))[0] for seen in self.reader.seen]}
        for queue in self.queues:
            firsts[queue.name] = [min(one.offset for one in queue.deliveries
                                      if one.partition == index) for index in INDEXES]
        for name, found in firsts.items():
            assert min(positions[name]) > 0, f"{name} has not moved at the source"
            assert found == positions[name], f"{name} resumes at {found}, not {positions[name]}"

    def finish(self) -> None:
        """Each record of either cluster's ledger is there, and is copied exactly once."""
        admin, consumers = self.stage.admin, [self.reader, *self.copiers]
        self.ledger.finish()
        for one in consumers:
            one.is_idle = True
        for one in consumers:
            until(lambda one=one: require(
                set(admin.committed(one.group, LEDGER, INDEXES)) == {self.ledger.sent},
                f"{one.group} is not at the ledger's end"))
        for queue in self.queues:
            queue.finish()
        stop([*consumers, *self.varieties])
        self.close()
        for ledger in self.ledgers:
            ledger.check(admin)
        for copier in self.copiers:
            for one in admin.await_partitions(copier.topic, lambda _: True):
                checks.check_copy(str(one), compare(admin, one).committed(), self.ledger.sent)

    def close(self) -> None:
        for client in self.clients:
            client.over.set()
        for one in (*self.copiers, *self.queues):
            if not isinstance(one, RdkafkaCopier):
                one.close()
