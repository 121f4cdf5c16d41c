"""Idle partitions, which broker 1 parks in its followers' fetch sessions.

No metric shows parking, so these tests provide its conditions and wait: 16 or more idle
partitions for each shard of a follower, and two seconds. The constants that decide are in
server/kafka/src/fetch/follower_session.rs.
"""

import contextlib
import signal
import time
from collections.abc import Iterable, Iterator

from confluent_kafka import KafkaError, Producer

from ..admin import PATIENCE_S, partitions, require, until
from ..client import client_settings
from ..commands import MANAGER
from ..launch import NO_REBALANCE
from ..nodes import scrape
from ..plans import staged
from ..records import hosted
from ..stage import SETTINGS, Stage
from ..voters import rejoin
from ..workload import compare

COUNT = 80
ALL, FEW = range(COUNT), range(0, COUNT, 27)
LAG_S = 6
PARKING_S = 4
# So that the leader removes a silent follower before the controller fences it.
SESSION = {"broker.session.timeout.ms": 20_000}

PARKING = staged(
    "parking", "corelog", "corelog-leads", "combined", is_loaded=False, is_isolated=False,
    settings=SETTINGS | SESSION | {"replica.lag.time.max.ms": LAG_S * 1000},
    controller_settings=SESSION | NO_REBALANCE)


class IdleTopic:
    """Broker 1 leads all partitions. Every second one starts with a record."""

    def __init__(self, stage: Stage, name: str) -> None:
        self.admin, self.name = stage.admin, name
        self.written = [0 for _ in ALL]
        self.admin.create(name, [(1, 2, 3)] * COUNT, min_insync_replicas=2)
        self.producer = Producer(client_settings(stage.cluster, name) | {
            "enable.idempotence": True, "request.timeout.ms": 4000,
            "allow.auto.create.topics": False})
        self.write(ALL[::2])

    def write(self, indexes: Iterable[int]) -> None:
        """One record to each of these partitions, with acks=all."""
        errors: list[KafkaError | None] = []
        for index in indexes:
            self.producer.produce(self.name, b"", b"%d" % self.written[index], index,
                                  on_delivery=lambda error, _: errors.append(error))
            self.written[index] += 1
        assert self.producer.flush(PATIENCE_S) == 0, f"records for {self.name} get no response"
        assert not any(errors), f"{self.name} refuses records: {errors}"

    def await_isr(self, *brokers: int) -> None:
        self.admin.await_partitions(self.name, lambda one: one.isr == set(brokers))

    def check(self) -> None:
        """Every replica serves all records, so each follower has the high watermark too."""
        def attempt() -> None:
            for partition in self.admin.await_partitions(self.name, lambda one: one.leader >= 0):
                numbers = [number for _, number in compare(self.admin, partition).committed()]
                count = self.written[partition.index]
                require(numbers == list(range(count)), f"{partition} has {numbers} of {count}")

        until(attempt)


def await_parking() -> None:
    time.sleep(PARKING_S)


@contextlib.contextmanager
def parked(stage: Stage, name: str, keeps_isr: bool = False) -> Iterator[IdleTopic]:
    """Afterwards all partitions must replicate a further record."""
    topic = IdleTopic(stage, name)
    topic.await_isr(1, 2, 3)
    # Not earlier: a Java follower may need longer than the lag to create its logs.
    before = shrinks(stage)
    await_parking()
    yield topic
    topic.write(ALL)
    topic.check()
    stage.admin.delete(name)
    assert not keeps_isr or shrinks(stage) == before, "a follower has left an ISR"


def shrinks(stage: Stage) -> float:
    return scrape(stage.cluster.broker(1))[f"{MANAGER}isrshrinks_total"]


@PARKING
def test_write(stage: Stage) -> None:
    """A write wakes its partition. Otherwise it would be acknowledged only by a smaller ISR."""
    with parked(stage, "woken", keeps_isr=True) as topic:
        for indexes in ([0], [COUNT - 1], FEW):
            topic.write(indexes)
            await_parking()
        topic.check()


@PARKING
def test_idle(stage: Stage) -> None:
    """Followers stay in sync while idle for longer than the lag, and at the first write then."""
    with parked(stage, "idle", keeps_isr=True) as topic:
        time.sleep(2 * LAG_S)
        topic.await_isr(1, 2, 3)


@PARKING
def test_paused_follower(stage: Stage) -> None:
    """The leader removes it where it lacks records, and the controller everywhere else."""
    follower, before = stage.cluster.broker(2), shrinks(stage)
    with parked(stage, "paused") as topic:
        follower.send(signal.SIGSTOP)
        topic.write(FEW)
        until(lambda: require(shrinks(stage) > before, "the leader has shrunk no ISR"))

        def is_removed() -> None:
            for one in partitions(stage.cluster.broker(1), topic.name):
                require(one.isr == {1, 3}, one.describe())

        until(is_removed)
        await_parking()
        follower.send(signal.SIGCONT)
        topic.await_isr(1, 2, 3)
        topic.check()
        await_parking()


@PARKING
def test_wiped_follower(stage: Stage) -> None:
    """It fetches all records again, without a write that would wake their partitions."""
    follower = stage.cluster.broker(2)
    voter = stage.admin.identities().get(follower.id)
    with parked(stage, "wiped") as topic:
        follower.stop()
        topic.await_isr(1, 3)
        stage.cluster.replace_disk(follower)
        follower.start()
        if voter is not None:
            rejoin(stage, follower, voter)
        topic.await_isr(1, 2, 3)
        topic.check()
        await_parking()


@PARKING
def test_leadership(stage: Stage) -> None:
    """An election moves a few partitions of parked groups. A stop then moves the others."""
    admin, first = stage.admin, stage.cluster.broker(1)
    with parked(stage, "led") as topic:
        admin.reassign(topic.name, [(2, 1, 3) if index in FEW else (1, 2, 3) for index in ALL])
        await_parking()
        admin.settle()
        topic.write(ALL)
        await_parking()
        first.stop()
        admin.await_partitions(topic.name, lambda one: one.leader == 2)
        topic.write(FEW)
        first.start()
        topic.await_isr(1, 2, 3)
        await_parking()
        admin.settle()


@PARKING
def test_reassignment(stage: Stage) -> None:
    """Half of the partitions leave a follower. Then they move from their leader back to it."""
    with parked(stage, "moved") as topic:
        for replicas, without in (((1, 2), 3), ((2, 3), 1)):
            stage.admin.reassign(
                topic.name, [replicas if index < COUNT // 2 else (1, 2, 3) for index in ALL])
            until(lambda without=without: require(
                hosted(stage, without, topic.name) == COUNT // 2, f"broker {without} has more"))
            topic.check()
            await_parking()


@PARKING
def test_deletion(stage: Stage) -> None:
    """Another topic in the same sessions goes on, and so does a new one with the deleted name."""
    deleted = IdleTopic(stage, "deleted")
    with parked(stage, "kept") as kept:
        stage.admin.delete(deleted.name)
        until(lambda: require(
            not any(hosted(stage, one.id, deleted.name) for one in stage.cluster.brokers),
            "a broker keeps deleted replicas"))
        kept.write(FEW)
        with parked(stage, deleted.name):
            pass
