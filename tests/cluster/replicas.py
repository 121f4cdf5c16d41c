"""Reads the batches of one replica with Fetch requests, as a consumer in its rack would."""

import functools
import struct
import zlib
from collections.abc import Iterator
from typing import Any

from .admin import LATEST, READ_COMMITTED, Partition, ask, list_offsets, require, until
from .checks import Batch, Replica
from .nodes import Node

# Base offset, length, leader epoch, magic, CRC, attributes, last offset delta, two timestamps,
# producer id, producer epoch, base sequence, record count.
HEADER = struct.Struct(">qiibIhiqqqhii")
LENGTH_END = 12
TRANSACTIONAL, CONTROL = 0x10, 0x20
FETCH_BYTES = 4 << 20


def high_watermark(leader: Node, partition: Partition) -> int:
    return list_offsets(leader, partition.topic, [partition.index], LATEST)[0]


def fetch(node: Node, partition: Partition, offset: int, wait_ms: int = 500) -> Any:
    """The partition's part of one response."""
    parts = [{
        "partition": partition.index, "current_leader_epoch": -1, "fetch_offset": offset,
        "last_fetched_epoch": -1, "log_start_offset": -1,
        "partition_max_bytes": FETCH_BYTES}]
    response = ask(
        node, "Fetch", 12, replica_id=-1, max_wait_ms=wait_ms, min_bytes=1,
        max_bytes=FETCH_BYTES, isolation_level=READ_COMMITTED, session_id=0,
        session_epoch=-1, topics=[{"topic": partition.topic, "partitions": parts}])
    require(response.responses, f"{node} responds with error {response.error_code}")
    return response.responses[0].partitions[0]


def read(node: Node, partition: Partition, end: int) -> Replica:
    """The batches below `end`. Waits until the replica's last stable offset has reached it."""
    replica = Replica(str(node), [], set())

    def read_on() -> None:
        while (offset := replica.batches[-1].last + 1 if replica.batches else 0) < end:
            result = fetch(node, partition, offset)
            is_numbered = not partition.topic.startswith("__")
            data = bytes(result.records or b"")
            batches = parser_at(data[:HEADER.size], is_numbered).batches(data)
            require(batches, (
                f"{node} serves {partition} up to offset {offset} of {end}: error "
                f"{result.error_code}, high watermark {result.high_watermark}, last stable offset "
                f"{result.last_stable_offset}"))
            replica.batches += [batch for batch in batches if batch.base < end]
            replica.aborted |= {
                (one.producer_id, one.first_offset) for one in result.aborted_transactions or ()
                if one.first_offset < end}

    until(read_on)
    return replica


class Parser:
    """Every check reads each replica from its start. Only bytes that are new need parsing."""

    def __init__(self, is_numbered: bool) -> None:
        self.is_numbered = is_numbered
        self.known: tuple[bytes, list[Batch]] = (b"", [])

    def batches(self, data: bytes) -> list[Batch]:
        prefix, batches = self.known
        if not data.startswith(prefix):
            prefix, batches = b"", []
        at, new = len(prefix), list(parse(data[len(prefix):], self.is_numbered))
        for _ in new:
            at += LENGTH_END + HEADER.unpack_from(data, at)[1]
        batches = batches + new
        self.known = (data[:at], batches)
        return batches


@functools.lru_cache(maxsize=64)
def parser_at(_first_header: bytes, is_numbered: bool) -> Parser:
    return Parser(is_numbered)


def parse(data: bytes, is_numbered: bool) -> Iterator[Batch]:
    """The whole batches of a response. A numbered record has its number as its key."""
    at = 0
    while at + HEADER.size <= len(data):
        base, length, epoch, _, _, attributes, delta, _, _, producer, *_ = HEADER.unpack_from(
            data, at)
        end = at + LENGTH_END + length
        if end > len(data):
            return
        is_marker = bool(attributes & CONTROL)
        numbers = () if is_marker or not is_numbered else tuple(
            (base + index, int(key)) for index, key, _ in fields(data, at + HEADER.size, end))
        yield Batch(base, base + delta, epoch, zlib.crc32(data[at:end]),
                    producer if attributes & TRANSACTIONAL else None, is_marker, numbers)
        at = end


def fields(data: bytes, at: int, end: int) -> Iterator[tuple[int, bytes, bytes]]:
    """The offset delta, the key and the value of each uncompressed record."""
    while at < end:
        length, start = varint(data, at)
        _, at = varint(data, start + 1)
        delta, at = varint(data, at)
        key, at = sized(data, at)
        yield delta, key, sized(data, at)[0]
        at = start + length


def sized(data: bytes, at: int) -> tuple[bytes, int]:
    length, at = varint(data, at)
    return data[at:at + max(length, 0)], at + max(length, 0)


def varint(data: bytes, at: int) -> tuple[int, int]:
    value, at = unsigned(data, at)
    return (value >> 1) ^ -(value & 1), at


def unsigned(data: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        value |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 0x80:
            return value, at
