"""Compares two clusters: their records as librdkafka reads them, and their batches."""

import bisect
import functools
import zlib
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from kafka.record import MemoryRecords

from .. import checks, replicas
from ..admin import (
    EARLIEST,
    LATEST,
    PATIENCE_S,
    Partition,
    list_offsets,
    partitions,
    require,
    until,
)
from ..client import client_settings
from ..nodes import Node
from ..replicas import CONTROL, HEADER, LENGTH_END, TRANSACTIONAL
from ..stage import Stage

LEVELS = UNCOMMITTED, COMMITTED = "read_uncommitted", "read_committed"
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
MAGIC_AT, CODEC_MASK = 16, 7
MIRRORED_ID = 1 << 62


class Batch(NamedTuple):
    last: int
    magic: int
    codec: str
    producer: tuple[int, int] | None  # the id at the first source, and the epoch
    data: bytes


class Record(NamedTuple):
    offset: int
    timestamp: tuple[int, int] | None  # its type and value
    codec: str
    producer: tuple[int, int] | None
    key: bytes | None
    headers: object
    value: bytes | None


def is_compacted(topic: str) -> bool:
    return topic.endswith(("table", "changelog"))


def leaders(stage: Stage, topic: str) -> list[tuple[Node, Partition]]:
    found = partitions(stage.admin.any_broker(), topic)
    require(all(one.leader >= 0 for one in found), f"{topic} lacks a leader")
    return [(stage.cluster.broker(one.leader), one) for one in found]


def ends(stage: Stage, topic: str, which: int = LATEST) -> list[int]:
    return until(lambda: [list_offsets(node, topic, [one.index], which)[0]
                          for node, one in leaders(stage, topic)])


def split(data: bytes) -> Iterator[Batch]:
    at = 0
    while (end := at + LENGTH_END + int.from_bytes(data[at + 8:at + LENGTH_END])) <= len(data):
        one, at = data[at:end], end
        if (magic := one[MAGIC_AT]) < 2:
            codec = CODECS[one[MAGIC_AT + 1] & CODEC_MASK]
            yield Batch(int.from_bytes(one[:8]), magic, codec, None, one)
        else:
            base, *_, attributes, delta, _, _, producer, epoch, _, _ = HEADER.unpack_from(one)
            yield Batch(base + delta, magic, CODECS[attributes & CODEC_MASK],
                        (producer & ~MIRRORED_ID, epoch) if producer >= 0 else None, one)


def fetch(node: Node, partition: Partition, start: int,
          end: int | None = None) -> tuple[list[Batch], set[tuple[int, int]]]:
    """A replica's batches up to `end` or its high watermark, and its aborted transactions."""
    found: list[Batch] = []
    aborted = set()
    while end is None or start < end:
        result = replicas.fetch(node, partition, start, wait_ms=0 if end is None else 5000)
        require(result.error_code == 0, f"{node} does not serve {partition}: {result}")
        end = result.high_watermark if end is None else end
        aborted |= {(it.producer_id, it.first_offset) for it in result.aborted_transactions or ()}
        found += (more := list(split(bytes(result.records or b""))))
        require(more or start >= end, f"{node} serves {partition} up to offset {start} of {end}")
        start = found[-1].last + 1 if more else start
    return found, aborted


def batches(stage: Stage, topic: str) -> list[list[Batch]]:
    """Those of each partition's leader."""
    return until(lambda: [fetch(node, one, *list_offsets(node, topic, [one.index], EARLIEST))[0]
                          for node, one in leaders(stage, topic)])


def consume(stage: Stage, topics: Sequence[str], level: str) -> dict[tuple[str, int], list[Record]]:
    """The records of each partition, up to its present end."""
    frames = {(topic, index): found for topic in topics
              for index, found in enumerate(batches(stage, topic))}
    records: dict[tuple[str, int], list[Record]] = {place: [] for place in frames}
    consumer = Consumer(client_settings(stage.cluster, "comparison") | {
        "group.id": "comparison", "enable.auto.commit": False, "isolation.level": level,
        "enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 50})
    consumer.assign([TopicPartition(*place, OFFSET_BEGINNING) for place in frames])
    left = set(frames)
    while left:
        one = consumer.poll(PATIENCE_S)
        checks.expect(one is not None, checks.STUCK, f"a consumer does not reach the end of {left}")
        assert not one.error() or one.error().code() == KafkaError._PARTITION_EOF, one.error()
        place = (one.topic(), one.partition())
        at = bisect.bisect_left(frames[place], one.offset(), key=lambda batch: batch.last)
        if one.error() or at == len(frames[place]):
            left.discard(place)
            continue
        batch, timestamp = frames[place][at], one.timestamp()
        records[place].append(Record(
            one.offset(), timestamp if timestamp[0] and timestamp[1] >= 0 else None, batch.codec,
            batch.producer, one.key(), one.headers(), one.value()))
    consumer.close()
    return records


def check_records(name: str, source: Sequence[Record], copy: Sequence[Record]) -> None:
    copied = {one.offset: one for one in copy}
    for one in source:
        other = copied.pop(one.offset, None)
        checks.expect(other, checks.LOST_MESSAGES, f"the copy of {name} lacks offset {one.offset}")
        if other != one:
            raise checks.Anomaly(checks.INCONSISTENT_OFFSETS, f"{name} has {other} for {one}")
    checks.expect(len(copy) == len(source), checks.DUPLICATES,
                  f"the copy of {name} has more records, at {list(copied)[:5]}")


def check_compacted(name: str, source: Sequence[Record], copy: Sequence[Record],
                    level: str) -> None:
    """Each cluster compacts in its own time, which also removes aborted records."""
    common = {one.offset for one in source} & {one.offset for one in copy}
    check_records(name, *([one for one in log if one.offset in common] for log in (source, copy)))
    if level == COMMITTED:
        check_records(name, *(list({one.key: one for one in log}.values())
                              for log in (source, copy)))


def replica(node: Node, partition: Partition, start: int, end: int) -> checks.Replica:
    """A record's number is the checksum of its key."""
    found, aborted = until(lambda: fetch(node, partition, start, end))
    result = checks.Replica(str(node), [], aborted)
    for batch in found:
        base, _, epoch, _, _, attributes, _, _, _, producer, *_ = HEADER.unpack_from(batch.data)
        records = [one for one in MemoryRecords(batch.data).next_batch() if one.offset >= start]
        # Each replica trims the deleted records of its first batch in its own time.
        fields = [(one.offset, one.timestamp, one.key, one.value, one.headers) for one in records]
        content = repr(fields).encode() if base < start else batch.data
        result.batches.append(checks.Batch(
            base, batch.last, epoch, zlib.crc32(content),
            producer if attributes & TRANSACTIONAL else None, bool(attributes & CONTROL),
            tuple((one.offset, zlib.crc32(one.key or b"")) for one in records)))
    return result


def check_replicas(stage: Stage, partition: Partition, start: int, end: int) -> None:
    read = [replica(stage.cluster.broker(one), partition, start, end) for one in partition.replicas]
    assert len(read) == 3, partition.describe()
    if is_compacted(partition.topic):
        checks.check_claims(
            (f"the table of {partition}", {key: offset for offset, key in one.committed()})
            for one in read)
    else:
        checks.check_replicas(str(partition), read)


def compare(source: Stage, copy: Stage, topics: Sequence[str]) -> int:
    """Both read the same at both levels, and the copy's replicas agree. Counts the records."""
    count = 0
    for level in LEVELS:
        theirs, ours = consume(source, topics, level), consume(copy, topics, level)
        for (topic, index), records in theirs.items():
            check = (functools.partial(check_compacted, level=level) if is_compacted(topic)
                     else check_records)
            check(f"{topic}-{index} with {level}", records, ours.get((topic, index), []))
        count = max(count, sum(map(len, theirs.values())))
    for topic in topics:
        bounds = {which: ends(copy, topic, which) for which in (EARLIEST, LATEST)}
        for which, found in bounds.items():
            wanted = ends(source, topic, which)
            checks.expect(found == wanted, checks.INCONSISTENT_OFFSETS,
                          f"ListOffsets({which}) of {topic} is {found}, at the source {wanted}")
        for _, one in until(functools.partial(leaders, copy, topic)):
            check_replicas(copy, one, bounds[EARLIEST][one.index], bounds[LATEST][one.index])
    copy.note(f"{count} records match")
    return count


def expect_anomaly(name: str, check: functools.partial[object]) -> None:
    try:
        check()
    except checks.Anomaly as anomaly:
        assert anomaly.name == name, f"planted {name} are reported as {anomaly}"
    else:
        raise AssertionError(f"planted {name} go unnoticed")
