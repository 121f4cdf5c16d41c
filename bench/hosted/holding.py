"""The topics and loads of bench/scheduling. A missing, doubled or early record fails a load."""

import math
import time
from bisect import bisect_right
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.cluster.admin import READ_COMMITTED, partitions, require, until
from tests.cluster.nodes import Node

from .copiers import PATIENCE_S, POLL_S, RATE, ends
from .loads import RECORD_BYTES

HOLDING, TARGET = "holding", "target"
# So long without a further record means that none follows.
QUIET_S = 1
LINGER_MS = 20
# From a record's number to its due time, in milliseconds since the epoch.
Due = Callable[[int], int]


def now_ms() -> float:
    return 1e3 * time.time()


def sleep_until(at_ms: float) -> None:
    time.sleep(max(at_ms - now_ms(), 0) / 1e3)


def create(nodes: Sequence[Node], count: int) -> None:
    """Creates both topics with `count` partitions, and a replica on each node."""
    def require_led(node: Node, topic: str) -> None:
        require(all(one.leader >= 0 for one in partitions(node, topic)), f"{topic} lacks a leader")

    admin = AdminClient({"bootstrap.servers": nodes[0].address, "log_level": 0})
    for topic, configs in (TARGET, {}), (HOLDING, {"delivery.target.topic": TARGET}):
        admin.create_topics([NewTopic(topic, count, len(nodes), config=configs)])[topic].result()
        for node in nodes:
            until(partial(require_led, node, topic))


def write(address: str, topic: str, numbers: Iterable[int], due: Due,
          linger_ms: int = LINGER_MS) -> None:
    """Each record has its number as its key."""
    value, failures = bytes(RECORD_BYTES), []
    producer = Producer({
        "bootstrap.servers": address, "enable.idempotence": True, "linger.ms": linger_ms,
        "batch.size": 100 << 10, "delivery.report.only.error": True, "log_level": 3,
        "on_delivery": lambda error, _: failures.append(error)})
    producer.list_topics(topic, PATIENCE_S)
    for number in numbers:
        while True:
            try:
                producer.produce(topic, value, b"%d" % number,
                                 headers=[("deliver-at", b"%d" % due(number))])
                break
            except BufferError:
                assert not failures, f"{topic} has refused a record: {failures[0]}"
                producer.poll(0.005)
    assert producer.flush(PATIENCE_S) == 0, f"{topic} has not taken all records"
    assert not failures, f"{topic} has refused a record: {failures[0]}"


class Reader:
    """Reads the target's committed records, and knows all that have come."""

    def __init__(self, address: str, count: int) -> None:
        # With a logical offset, librdkafka would begin half a second later.
        self.address, self.positions = address, [0] * count
        self.seen: set[int] = set()

    @contextmanager
    def opened(self) -> Iterator[Consumer]:
        """A new consumer, which continues where the last one has stopped."""
        consumer = Consumer({
            "bootstrap.servers": self.address, "group.id": "bench", "enable.auto.commit": False,
            "isolation.level": "read_committed", "auto.offset.reset": "error", "log_level": 3,
            "fetch.error.backoff.ms": 10, "fetch.queue.backoff.ms": 10})
        try:
            consumer.assign([TopicPartition(TARGET, *one) for one in enumerate(self.positions)])
            yield consumer
        finally:
            consumer.close()

    def take(self, consumer: Consumer, due: Due, seconds: float) -> int | None:
        """The number of the next record, if one comes within that time."""
        message = consumer.poll(seconds)
        if message is None:
            return None
        assert not message.error(), f"the consumer has failed: {message.error()}"
        number, index, offset = int(message.key() or b""), message.partition(), message.offset()
        assert index is not None and offset is not None
        assert number not in self.seen, f"record {number} has come twice"
        # Its timestamp is the time of sending.
        assert message.timestamp()[1] >= due(number), f"record {number} was sent early"
        self.seen.add(number)
        self.positions[index] = offset + 1
        return number

    def receive(self, consumer: Consumer, numbers: Collection[int], due: Due) -> dict[int, float]:
        """Reads until all these records have come, and returns when those did that were missing."""
        missing, receipts = set(numbers) - self.seen, {}
        # Other records may go on coming.
        deadline = time.monotonic() + PATIENCE_S
        while missing:
            assert time.monotonic() < deadline, f"{len(missing)} of {len(numbers)} are missing"
            if (number := self.take(consumer, due, QUIET_S)) in missing:
                missing.remove(number)
                receipts[number] = now_ms()
        return receipts

    def finish(self, consumer: Consumer, due: Due) -> None:
        number = self.take(consumer, due, QUIET_S)
        assert number is None, f"record {number} was never written"

    def next_numbers(self, count: int) -> range:
        """For new records, when all earlier ones have come."""
        return range(len(self.seen), len(self.seen) + count)


def lateness(reader: Reader, topic: str, ahead_ms: int, seconds: int) -> list[float]:
    """Writes records at `RATE`, each so long before it is due. Returns sorted milliseconds."""
    def due(number: int) -> int:
        return start_ms + (number - numbers[0]) * 1000 // RATE

    def paced() -> Iterator[int]:
        for number in numbers:
            sleep_until(due(number) - ahead_ms)
            yield number

    numbers = reader.next_numbers((seconds + 1) * RATE)
    with reader.opened() as consumer, ThreadPoolExecutor(1) as pool:
        start_ms = int(now_ms()) + 1000 + ahead_ms
        linger_ms = min(ahead_ms, LINGER_MS)
        writing = pool.submit(write, reader.address, topic, paced(), due, linger_ms)
        try:
            receipts = reader.receive(consumer, numbers, due)
        finally:
            writing.result()
        reader.finish(consumer, due)
    # The first second has the clients' own start.
    return sorted(receipts[number] - due(number) for number in numbers[RATE:])


def stable_end(node: Node, count: int) -> int:
    """The sum of the target's last stable offsets."""
    return sum(ends(node, TARGET, count, READ_COMMITTED))


def await_stable(node: Node, count: int, least: int) -> tuple[int, float]:
    """The final `stable_end`, and when it was reached. Markers take offsets too."""
    end, reached_ms = -1, now_ms()
    while end < least or now_ms() < reached_ms + 1e3 * QUIET_S:
        assert now_ms() < reached_ms + 1e3 * PATIENCE_S, f"{least - end} records are missing"
        if (found := stable_end(node, count)) != end:
            end, reached_ms = found, now_ms()
        time.sleep(POLL_S)
    return end, reached_ms


@dataclass(frozen=True)
class Spread:
    """Due times at equal distances. Each record's turn is `stride` after that of the one before."""

    records: int
    start_ms: int
    span_ms: int
    stride: int

    @staticmethod
    def from_now(records: int, span_s: int, *, is_scattered: bool) -> "Spread":
        # Steps of the golden section cover the span evenly in every part of the log.
        stride = round(0.618034 * records) if is_scattered else 1
        while math.gcd(stride, records) != 1:
            stride += 1
        return Spread(records, int(now_ms()), 1000 * span_s, stride)

    def time_of(self, turn: int) -> int:
        return self.start_ms + turn * self.span_ms // self.records

    def due(self, number: int) -> int:
        return self.time_of(number * self.stride % self.records)

    def turns_by(self, at_ms: float) -> int:
        """How many records are due by then."""
        return bisect_right(range(self.records), at_ms, key=self.time_of)

    def numbers(self, turns: range) -> list[int]:
        inverse = pow(self.stride, -1, self.records)
        return [turn * inverse % self.records for turn in turns]
