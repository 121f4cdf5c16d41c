"""Follows the committed metadata log, and counts the decisions in it."""

import struct
import uuid
from collections.abc import Iterator

from . import checks
from .admin import Admin, ask, require, until
from .replicas import CONTROL, FETCH_BYTES, HEADER, LENGTH_END, fields, unsigned

TOPIC_ID = str(uuid.UUID(int=1))
PARTITION_CHANGE, FENCE_BROKER, BROKER_CHANGE = 5, 7, 17
# The bytes before the tagged fields.
FIXED_BYTES = {PARTITION_CHANGE: 4 + 16, BROKER_CHANGE: 4 + 8}
ISR_TAG, RECOVERY_TAG, FENCED_TAG = 0, 5, 0
# Both RECOVERING, which marks an unclean election, and FENCE.
ONE = b"\x01"


class MetadataLog:
    """The counters cover the records between its creation and the latest `read`.

    They miss records that a snapshot has replaced before they were read.
    """

    def __init__(self, admin: Admin) -> None:
        self.admin = admin
        self.offset = self.epoch = 0
        self.unclean_elections = self.fencings = self.isr_changes = 0
        self.read()
        self.unclean_elections = self.fencings = self.isr_changes = 0

    def read(self) -> None:
        """Reads to the high watermark. The log must continue the records that were read before."""
        def attempt() -> None:
            quorum = self.admin.quorum()
            end = quorum.high_watermark
            while self.fetch(quorum.leader_id, quorum.leader_epoch) < end:
                pass

        until(attempt)

    def fetch(self, leader: int, leader_epoch: int) -> int:
        node = next(node for node in self.admin.cluster.controllers if node.id == leader)
        parts = [{
            "partition": 0, "current_leader_epoch": leader_epoch, "fetch_offset": self.offset,
            "last_fetched_epoch": self.epoch, "log_start_offset": -1,
            "partition_max_bytes": FETCH_BYTES}]
        response = ask(node, "Fetch", 17, to_controller=True, max_bytes=FETCH_BYTES,
                       topics=[{"topic_id": TOPIC_ID, "partitions": parts}])
        require(response.responses, f"{node} responds with error {response.error_code}")
        result = response.responses[0].partitions[0]
        require(result.error_code == 0, f"{node} responds with error {result.error_code}")
        diverging, snapshot = result.diverging_epoch, result.snapshot_id
        checks.expect(not diverging or diverging.end_offset < 0, checks.LOST_CHANGES,
                      f"{node} lacks committed offset {self.offset - 1} of epoch {self.epoch}")
        if snapshot and snapshot.end_offset >= 0:
            self.offset, self.epoch = snapshot.end_offset, snapshot.epoch
        else:
            self.count(bytes(result.records or b""), result.high_watermark)
        return self.offset

    def count(self, data: bytes, high_watermark: int) -> None:
        at = 0
        while at + HEADER.size <= len(data):
            base, length, epoch, _, _, attributes, delta, *_ = HEADER.unpack_from(data, at)
            start, at = at + HEADER.size, at + LENGTH_END + length
            if at > len(data) or base + delta >= high_watermark:
                return
            self.offset, self.epoch = base + delta + 1, epoch
            if not attributes & CONTROL:
                for _, _, value in fields(data, start, at):
                    self.count_record(value)

    def count_record(self, value: bytes) -> None:
        _, kind, _ = struct.unpack_from("bbb", value)
        tags = dict(tagged(value, 3 + FIXED_BYTES[kind])) if kind in FIXED_BYTES else {}
        if kind == PARTITION_CHANGE:
            self.isr_changes += ISR_TAG in tags
            self.unclean_elections += tags.get(RECOVERY_TAG) == ONE
        else:
            self.fencings += kind == FENCE_BROKER or tags.get(FENCED_TAG) == ONE


def tagged(data: bytes, at: int) -> Iterator[tuple[int, bytes]]:
    count, at = unsigned(data, at)
    for _ in range(count):
        tag, at = unsigned(data, at)
        size, at = unsigned(data, at)
        yield tag, data[at:at + size]
        at += size
