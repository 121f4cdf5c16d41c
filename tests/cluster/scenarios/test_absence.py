"""A replica misses tombstones and markers for longer than `delete.retention.ms`, and then leads."""

import contextlib
import functools
import shutil

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from .. import replicas
from ..admin import GROUP, PATIENCE_S, ask, partitions, require, until
from ..checks import Replica
from ..client import client_settings
from ..commands import status
from ..launch import OWN
from ..nodes import Node
from ..plans import staged
from ..stage import Stage

TOPIC, OFFSETS = "compacted", "__consumer_offsets"
SETTINGS = {
    "offsets.topic.num.partitions": 1, "log.roll.ms": 200, "log.cleaner.backoff.ms": 200,
    "log.cleaner.delete.retention.ms": 1, "log.cleaner.min.cleanable.ratio": 0.001}
# Keys: of a deleted record, of an aborted one, and of those that keep the cleaner busy.
DELETED, ABORTED, FILLER = 1, 2, 3
VALUE = b"value"
# The first compaction sets the delete horizon, and a later one acts on it.
COMPACTIONS = 3

absence = functools.partial(staged, is_loaded=False, is_isolated=False, settings=SETTINGS,
                            controller_kind=OWN, is_static=True)


class History:
    """Begins with a record, a group's offset and an open transaction on all three replicas."""

    def __init__(self, stage: Stage) -> None:
        self.stage, self.admin = stage, stage.admin
        self.admin.create(TOPIC, [(1, 2, 3)], cleanup_policy="compact", min_insync_replicas=2)
        self.commit("deleted")
        self.elect((1, 2, 3))
        settings = client_settings(stage.cluster, TOPIC)
        self.plain = Producer(settings)
        self.transactional = Producer(settings | {"transactional.id": TOPIC})
        self.transactional.init_transactions(PATIENCE_S)
        self.transactional.begin_transaction()
        send(self.plain, DELETED, VALUE)
        send(self.transactional, ABORTED, VALUE)

    def elect(self, order: tuple[int, ...]) -> None:
        for topic in (TOPIC, OFFSETS):
            self.admin.reassign(topic, [order])
        self.admin.settle()

    def commit(self, group: str) -> None:
        topics = [{"name": TOPIC, "partitions": [{"partition_index": 0, "committed_offset": 1}]}]

        def attempt() -> None:
            response = ask(self.admin.coordinator(group, GROUP), "OffsetCommit", 8, group_id=group,
                           generation_id_or_member_epoch=-1, topics=topics)
            require(response.topics[0].partitions[0].error_code == 0, str(response))

        until(attempt)

    def undo(self) -> None:
        """Deletes and aborts, and lets the running brokers compact that several times."""
        send(self.plain, DELETED, None)
        self.transactional.abort_transaction(PATIENCE_S)
        # A producer's last marker always stays.
        self.transactional.begin_transaction()
        send(self.transactional, FILLER, VALUE)
        self.transactional.commit_transaction(PATIENCE_S)

        def delete_group() -> None:
            coordinator = self.admin.coordinator("deleted", GROUP)
            ask(coordinator, "DeleteGroups", 2, groups_names=["deleted"])
            require(self.admin.committed("deleted", TOPIC, [0]) == [-1], "the group exists")

        until(delete_group)
        for _ in range(COMPACTIONS):
            self.await_compaction()

    def await_compaction(self) -> None:
        ends = {topic: self.end(topic) for topic in (TOPIC, OFFSETS)}

        def attempt() -> None:
            send(self.plain, FILLER, VALUE)
            self.commit("filler")
            for node in self.admin.running():
                for topic, end in ends.items():
                    bases = [batch.base for batch in self.read(node, topic).batches]
                    require(end not in bases, f"{node} has not compacted offset {end} of {topic}")

        until(attempt)

    def end(self, topic: str) -> int:
        def attempt() -> int:
            partition, = partitions(self.admin.any_broker(), topic)
            require(partition.leader >= 0, partition.describe())
            return replicas.high_watermark(self.stage.cluster.broker(partition.leader), partition)

        return until(attempt)

    def read(self, node: Node, topic: str) -> Replica:
        return replicas.read(node, partitions(node, topic)[0], self.end(topic))

    def live_keys(self) -> set[int]:
        settings = client_settings(self.stage.cluster, TOPIC) | {
            "group.id": TOPIC, "isolation.level": "read_committed", "enable.partition.eof": True,
            "enable.auto.commit": False}
        latest = {}
        with contextlib.closing(Consumer(settings)) as consumer:
            consumer.assign([TopicPartition(TOPIC, 0, 0)])
            while (message := consumer.poll(PATIENCE_S)) is not None and not message.error():
                latest[int(message.key())] = message.value()
            assert message is not None and message.error().code() == KafkaError._PARTITION_EOF
        return {key for key, value in latest.items() if value is not None}

    def check_return(self, node: Node) -> None:
        """The other brokers restart first, so they can rely only on their files."""
        others = self.admin.running()
        for other in others:
            other.stop()
        self.stage.cluster.start_all([*others, node])
        self.elect((3, 1, 2))
        keys = self.live_keys()
        offsets = self.admin.committed("deleted", TOPIC, [0])
        assert (keys, offsets) == ({FILLER}, [-1]), f"{node} has keys {keys}, offsets {offsets}"


def send(producer: Producer, key: int, value: bytes | None) -> None:
    producer.produce(TOPIC, value, b"%d" % key, 0)
    assert producer.flush(PATIENCE_S) == 0, f"key {key} gets no response"


@absence("absence-stopped")
def test_stopped(stage: Stage) -> None:
    """The others keep what the replica lacks."""
    history, node = History(stage), stage.cluster.broker(3)
    node.stop()
    history.undo()
    printed = status(stage).stdout
    history.check_return(node)
    assert "kept beyond delete.retention.ms" in printed, printed
    assert "is copied again" not in node.output()


@absence("absence-restored")
def test_restored(stage: Stage) -> None:
    """The replica had the tombstones when they were removed, so it must be rebuilt."""
    history, node = History(stage), stage.cluster.broker(3)
    node.stop()
    backup = shutil.copytree(node.data, node.directory / "backup")
    node.start()
    stage.admin.settle()
    history.undo()
    node.stop()
    node.wipe()
    shutil.move(backup, node.data)
    history.check_return(node)
    assert "is copied again" in node.output()
