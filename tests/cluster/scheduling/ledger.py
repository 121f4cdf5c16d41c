"""Writers of scheduled records, a reader of their target, and the check of what has arrived."""

import itertools
import random
from collections.abc import Callable, Collection, Sequence
from datetime import UTC, datetime, timedelta, timezone

from confluent_kafka import Consumer, TopicPartition
from kafka.partitioner import murmur2

from tests.clients.python.protocol import Record
from tests.clients.suite.peer import ANSWER_S
from tests.clients.suite.producers import Producer

from .. import checks
from ..admin import PATIENCE_S, Admin, Overdue, eventually, require, until
from ..checks import Arrival, Content, Jump, Numbered, Promise
from ..client import INDEXES, SPREAD_REPLICAS, TRANSACTION_TIMEOUT_MS, Client, adapter, poll
from ..workload import member
from .clocks import now_ms

KINDS = ("librdkafka", "franz-go", "java")
# Each broker has a scheduler. That of broker 1 still has work when one of its partitions leaves.
HOLDING_REPLICAS = (*SPREAD_REPLICAS, (1, 3, 2))
MAX_DELAY_S = 4
# Such a record is due by a clock that is far behind too, and before all that were sent lately.
LONG_AGO_MS = 3_600_000
EPOCH = datetime.fromtimestamp(0, UTC)
ZONES = (UTC, timezone(timedelta(hours=5, minutes=30)), timezone(timedelta(hours=-8)))
WRITES = ("commit", "idempotent", "commit", "abort", "commit")

Header = tuple[str, bytes | None]


def source_of(number: int) -> int:
    """The record's partition of the holding topic."""
    return number % len(HOLDING_REPLICAS)


def some_time(chance: random.Random, timestamp: int) -> tuple[int, Header]:
    """When a record with this timestamp is due, and a header that says so."""
    form = chance.choice(("after", "milliseconds", "rfc-3339"))
    if form == "after":
        seconds = chance.randint(0, MAX_DELAY_S)
        return timestamp + seconds * 1000, ("deliver-after", b"%ds" % seconds)
    delay = -LONG_AGO_MS if chance.random() < 0.25 else chance.randint(0, MAX_DELAY_S * 1000)
    due = timestamp + delay
    if form == "milliseconds":
        return due, ("deliver-at", b"%d" % due)
    instant = (EPOCH + timedelta(milliseconds=due)).astimezone(chance.choice(ZONES))
    text = instant.isoformat(timespec="milliseconds").replace("+00:00", "Z")
    return due, ("deliver-at", text.encode())


def arrival(record: Record, read: float) -> Arrival:
    content = Content(record.partition, record.value, tuple(record.headers))
    return Arrival(
        int(record.key), (record.partition, record.offset), read, record.timestamp, content)


class Writer(Client):
    """A producer in a process of its own, which starts again after any error."""

    recovery_s = ANSWER_S

    def __init__(self, schedule: "Schedule", kind: str) -> None:
        cluster = schedule.admin.cluster
        super().__init__(cluster, f"{schedule.holding}-{kind}")
        self.schedule, self.writes = schedule, itertools.cycle(WRITES)
        self.adapter = adapter(cluster, self.name, kind, cluster.bootstrap)
        self.producer: Producer | None = None

    def step(self) -> None:
        schedule, how = self.schedule, next(self.writes)
        self.producer = self.producer or Producer(self.adapter, self.name, TRANSACTION_TIMEOUT_MS)
        records = [schedule.promise() for _ in HOLDING_REPLICAS]
        if how == "idempotent":
            self.write(records)
        else:
            self.producer.begin()
            self.producer.send(schedule.holding, records)
            if how == "abort":
                self.producer.end(commit=False)
            else:
                schedule.mark(records, None)
                self.producer.end()
                schedule.mark(records, True)
        self.progress += 1

    def write(self, records: list[Record]) -> list[int]:
        """Without a transaction. Returns the offsets."""
        self.schedule.mark(records, None)
        offsets = self.adapter.produce(self.schedule.holding, records, idempotent=True)
        self.schedule.mark(records, True)
        return list(offsets)

    def recover(self) -> None:
        self.adapter.stop()
        self.producer = None

    def close(self) -> None:
        self.adapter.stop()


class Reader(Client):
    """Follows the target with `read_committed`. It tells a `Queue` which jobs there are."""

    pause_s = 0.02
    # It waits for the writers.
    recovery_s = Writer.recovery_s

    def __init__(self, admin: Admin, target: str) -> None:
        super().__init__(admin.cluster, f"{target}-reader")
        self.target = target
        self.consumer: Consumer | None = None
        self.arrivals: list[Arrival] = []
        self.acknowledged: list[list[Numbered]] = [[] for _ in INDEXES]

    def step(self) -> None:
        if self.consumer is None:
            self.consumer = member(self, self.name)
            self.consumer.assign([TopicPartition(self.target, index, 0) for index in INDEXES])
        for one in poll(self.consumer):
            record = Record(one.value(), one.key(), one.partition(), one.headers() or [],
                            one.timestamp()[1], one.offset())
            self.arrivals.append(arrival(record, now_ms()))
            self.acknowledged[one.partition()].append((one.offset(), int(one.key())))
            self.progress += 1

    def close(self) -> None:
        if self.consumer is not None:
            self.consumer.close()

    def finish(self) -> None:
        self.over.set()
        self.join()
        self.check_health()


class Schedule:
    """A holding topic with a writer of each of `kinds`, and a reader of its target.

    The caller creates the target, with three partitions, and starts the clients.
    """

    def __init__(self, admin: Admin, holding: str, target: str, kinds: Sequence[str],
                 jumps: Sequence[Jump] = ()) -> None:
        self.admin, self.holding, self.target, self.jumps = admin, holding, target, jumps
        self.numbers, self.chance = itertools.count(), random.Random()
        self.promises: dict[int, Promise] = {}
        self.reader = Reader(admin, target)
        self.writers = [Writer(self, kind) for kind in kinds]

    def create(self) -> None:
        self.admin.create(self.holding, HOLDING_REPLICAS, min_insync_replicas=2,
                          delivery_target_topic=self.target)

    def promise(self, delay_ms: int | None = None) -> Record:
        """The next record, by default with a random time. It counts as aborted until `mark`."""
        number, written = next(self.numbers), int(now_ms())
        # So that a delay from the timestamp differs from one from the append.
        timestamp = written + self.chance.randint(-500, 500)
        if delay_ms is None:
            due, header = some_time(self.chance, timestamp)
        else:
            due, header = written + delay_ms, ("deliver-at", b"%d" % (written + delay_ms))
        key, size = b"%d" % number, self.chance.randint(0, 20) * 10
        others = [("trace", key), ("flag", None), ("trace", self.chance.randbytes(4))]
        content = Content((murmur2(key) & 0x7FFF_FFFF) % len(INDEXES),
                          self.chance.randbytes(size) or None, tuple(others))
        self.promises[number] = Promise(written, due, content, False)
        others.insert(self.chance.randint(0, len(others)), header)
        return Record(content.value, key, source_of(number), others, timestamp)

    def mark(self, records: Sequence[Record], is_acknowledged: bool | None) -> None:
        for number in (int(record.key) for record in records):
            self.promises[number] = self.promises[number]._replace(is_acknowledged=is_acknowledged)

    def judge(self, name: str, arrivals: Sequence[Arrival]) -> None:
        """The arrivals are copied first, so that none is newer than its promise or a jump."""
        for client in (self.reader, *self.writers):
            client.check_health()
        arrivals = list(arrivals)
        checks.check_arrivals(name, self.promises.copy(), arrivals, list(self.jumps))

    def await_arrivals(self, what: str, sources: Collection[int],
                       is_wanted: Callable[[Arrival, Promise], bool] = lambda *_: True) -> None:
        """Until each of these holding partitions has sent such a record, written from now on."""
        since, start = now_ms(), len(self.reader.arrivals)

        def attempt() -> None:
            arrivals, missing = self.reader.arrivals[start:], set(sources)
            self.judge(self.target, arrivals)
            for one in arrivals:
                promise = self.promises[one.number]
                if promise.written >= since and is_wanted(one, promise):
                    missing.discard(source_of(one.number))
            require(not missing, f"{self.holding} sends no {what} from {sorted(missing)}")

        try:
            until(attempt)
        except Overdue as why:
            raise checks.Anomaly(checks.STUCK, str(why)) from None

    def await_progress(self) -> None:
        self.await_arrivals("records", range(len(HOLDING_REPLICAS)))

    def check(self, seconds: float = PATIENCE_S) -> None:
        """Waits so long for the records that are acknowledged by now."""
        promises = self.promises.copy()
        self.judge(self.target, self.reader.arrivals)
        try:
            eventually(
                lambda: checks.check_kept(self.target, promises, list(self.reader.arrivals)),
                seconds)
        finally:
            self.judge(self.target, self.reader.arrivals)

    def finish(self) -> str:
        """Stops the writers. Their libraries then each read the target."""
        for writer in self.writers:
            writer.over.set()
        for writer in self.writers:
            writer.join()
        self.check()
        counts = [len(records) for records in self.reader.acknowledged]
        for writer in self.writers:
            name, arrivals = f"for {writer.name}, {self.target}", []
            for index, count in enumerate(counts):
                records = writer.adapter.consume(self.target, {index: 0}, count, wait_ms=50_000,
                                                 isolation="read_committed")
                arrivals += [arrival(record, now_ms()) for record in records]
            self.judge(name, arrivals)
            checks.check_kept(name, self.promises, arrivals)
        states = [one.is_acknowledged for one in self.promises.values()]
        return (f"{sum(counts)} records arrived of {states.count(True)} acknowledged, "
                f"{states.count(None)} unacknowledged and {states.count(False)} aborted")

    def close(self) -> None:
        clients = (self.reader, *self.writers)
        for client in clients:
            client.over.set()
        for writer in self.writers:
            if process := writer.adapter.process:
                process.kill()
        for client in clients:
            if client.is_alive():
                client.join()
        for writer in self.writers:
            writer.close()
