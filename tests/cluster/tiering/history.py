"""A partition whose records the test knows from its producers' acknowledgements."""

import contextlib
import functools
import time
from pathlib import Path
from typing import NamedTuple, Self

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    Message,
    Producer,
    TopicPartition,
)

from .. import checks
from ..admin import PATIENCE_S
from ..client import client_settings
from ..commands import await_health, corelog
from ..migration.applications import retrying
from ..mirroring.logs import UNCOMMITTED
from ..nodes import Node
from ..stage import Stage
from .sites import await_offload, expect_store_errors, tier, topic_id

# Such a write fills several objects.
RECORDS, VALUE_BYTES, BATCH_RECORDS = 60, 2000, 5


class Record(NamedTuple):
    offset: int
    timestamp: int
    value: bytes

    @classmethod
    def of(cls, message: Message) -> Self:
        assert not message.error(), message.error()
        return cls(message.offset(), message.timestamp()[1], message.value())


def expect_records(found: list[Record], wanted: list[Record]) -> None:
    differing = sorted({one.offset for one in set(found) ^ set(wanted)})
    checks.expect(found == wanted, checks.LOST_MESSAGES,
                  f"{len(found)} records for {len(wanted)}; these offsets differ: {differing}")


class History:
    def __init__(self, stage: Stage, topic: str, replicas: list[Node] | None = None) -> None:
        self.stage, self.topic = stage, topic
        self.records: list[Record] = []
        self.clock = int(time.time() * 1000) - 60_000
        stage.admin.create(topic, [[node.id for node in replicas or stage.cluster.brokers]])

    @classmethod
    def in_both_tiers(cls, stage: Stage, topic: str) -> Self:
        """The first RECORDS records are only in the store."""
        history = cls(stage, topic)
        history.write()
        history.offload()
        history.write()
        return history

    @functools.cached_property
    def folder(self) -> Path:
        """The partition's, in a single node's default store."""
        return self.stage.cluster.broker(1).data / "remote" / topic_id(self.stage, self.topic) / "0"

    def objects(self) -> list[Path]:
        """The broker may remove the folder at any moment."""
        try:
            return sorted(self.folder.glob("*.log"))
        except FileNotFoundError:
            return []

    def producer(self, settings: dict[str, object]) -> Producer:
        return Producer(client_settings(self.stage.cluster, self.topic) | settings | {
            "batch.num.messages": BATCH_RECORDS, "metadata.recovery.strategy": "none"})

    def write(self, producer: Producer | None = None) -> list[Record]:
        producer = self.producer({}) if producer is None else producer
        sent: list[Message] = []
        producer.list_topics(self.topic, PATIENCE_S)
        for _ in range(RECORDS):
            self.clock += 10
            value = self.stage.chance.randbytes(VALUE_BYTES // 2).hex()
            producer.produce(self.topic, value, None, 0, lambda _, one: sent.append(one),
                             timestamp=self.clock)
        assert not producer.flush(PATIENCE_S), f"a send to {self.topic} has no result"
        self.records += (written := sorted(map(Record.of, sent)))
        return written

    def offload(self) -> None:
        """The present records leave the leader's disk, and later ones stay."""
        tier(self.stage, self.topic)
        await_offload(self.stage, self.topic)
        corelog(self.stage, f"config set topic {self.topic} local.retention.ms=1d segment.ms=1d")

    def consumer(self, level: str = UNCOMMITTED, start: int = OFFSET_BEGINNING) -> Consumer:
        consumer = Consumer(client_settings(self.stage.cluster, self.topic) | {
            "group.id": "history", "enable.auto.commit": False, "isolation.level": level,
            "enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 20,
            "auto.offset.reset": "error"})
        consumer.list_topics(self.topic, PATIENCE_S)
        consumer.assign([TopicPartition(self.topic, 0, start)])
        return consumer

    def read(self, consumer: Consumer) -> list[Record]:
        """Up to the end. Any error that the consumer does not retry is a failure."""
        found = []
        with contextlib.closing(consumer):
            while (one := consumer.poll(PATIENCE_S)) is not None:
                if one.error() and one.error().code() == KafkaError._PARTITION_EOF:
                    return found
                found.append(Record.of(one))
        raise checks.Anomaly(checks.STUCK, f"{self.topic} stalls after {len(found)} records")

    def check(self) -> None:
        expect_records(self.read(self.consumer()), self.records)


def write_transactions(history: History) -> list[Record]:
    """Each spans objects, and has other records before its marker. Returns the aborted records."""
    producer = history.producer({"transactional.id": history.topic})
    retrying(producer.init_transactions)
    written = []
    for end in (producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        written.append(history.write(producer))
        history.write()
        retrying(end)
    return written[0]


def begin(stage: Stage, topic: str) -> History:
    expect_store_errors(stage)
    return History.in_both_tiers(stage, topic)


def expect_service(history: History) -> None:
    history.write()
    history.offload()
    history.check()
    await_health(history.stage)
    history.stage.admin.delete(history.topic)
