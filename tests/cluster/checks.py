"""The checkers: pure functions that raise AssertionError. selftest.py plants a fault for each."""

import itertools
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

# A record's offset and its number. A writer numbers the records of each partition from 0.
Numbered = tuple[int, int]

ALARMS = re.compile(r"ERROR|panicked|below its high watermark")


class Batch(NamedTuple):
    base: int
    last: int
    leader_epoch: int
    checksum: int  # of all its bytes, the header included
    transaction_of: int | None  # the producer id of a transactional batch
    is_marker: bool
    records: tuple[Numbered, ...]

    def __str__(self) -> str:
        return (f"offsets {self.base} to {self.last} of epoch {self.leader_epoch} with checksum "
                f"{self.checksum:08x}")


@dataclass
class Replica:
    broker: str
    batches: list[Batch]
    aborted: set[tuple[int, int]]  # producer id and first offset, as the broker lists them

    def committed(self) -> list[Numbered]:
        """The records that a `read_committed` consumer gets from this replica."""
        records: list[Numbered] = []
        starts = sorted(self.aborted, key=lambda one: one[1], reverse=True)
        aborting: set[int | None] = set()
        for batch in self.batches:
            while starts and starts[-1][1] <= batch.last:
                aborting.add(starts.pop()[0])
            if batch.is_marker:
                aborting.discard(batch.transaction_of)
            elif batch.transaction_of not in aborting:
                records += batch.records
        return records


def check_replicas(name: str, replicas: Sequence[Replica]) -> None:
    """All have equal batches, and hide the same aborted records."""
    first, *others = replicas
    for other in others:
        for ours, theirs in itertools.zip_longest(first.batches, other.batches):
            assert ours == theirs, (
                f"{name} diverges: {first.broker} has {ours}, {other.broker} has {theirs}")
        assert first.committed() == other.committed(), (
            f"{name} has different aborted transactions on {first.broker} and {other.broker}: "
            f"{sorted(first.aborted ^ other.aborted)[:5]}")


def check_sequence(name: str, records: Sequence[Numbered]) -> None:
    """The numbers are 0, 1, 2 and so on."""
    for expected, (offset, number) in enumerate(records):
        if number != expected:
            is_later = any(other == expected for _, other in records)
            fault = "duplicated" if number < expected else "reordered" if is_later else "lost"
            raise AssertionError(
                f"{name} has record {number} at offset {offset} in place of {expected}: {fault}")


def check_present(
        name: str, records: Sequence[Numbered], seen: Iterable[Numbered], how: str) -> None:
    """The log has each record that a client has seen. A negative offset is unknown."""
    offsets = {number: offset for offset, number in records}
    for offset, number in seen:
        assert number in offsets, f"{name} has lost record {number}, {how} at offset {offset}"
        assert offset < 0 or offsets[number] == offset, (
            f"{name} has record {number} at offset {offsets[number]}, {how} at offset {offset}")


def check_copy(name: str, copied: Sequence[Numbered], committed: int | None = None) -> None:
    """A copy made in transactions has each record once, and all below the committed offset.

    A transaction has records in several partitions and the offsets of their source. If only a part
    of it takes effect, the next one leaves a gap or a duplicate, or the final offset differs.
    """
    try:
        check_sequence(name, copied)
    except AssertionError as fault:
        raise AssertionError(f"a transaction is torn: {fault}") from None
    assert committed is None or len(copied) == max(committed, 0), (
        f"a transaction is torn: {name} has {len(copied)} records, and offset {committed} of its "
        "source is committed")


def check_offset(name: str, acknowledged: int, fetched: int) -> None:
    assert fetched >= acknowledged, (
        f"the committed offset of {name} went back from {acknowledged} to {fetched}")


def check_log(name: str, text: str, expected: Sequence[str]) -> None:
    """A Corelog log has no panic, and no error but those that match an `expected` pattern."""
    for line in filter(ALARMS.search, text.splitlines()):
        is_expected = "panicked" not in line and any(re.search(one, line) for one in expected)
        assert is_expected, f"{name} logged: {line}"
