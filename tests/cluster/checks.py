"""The checkers: pure functions that raise AssertionError. test_checks.py plants their faults."""

import enum
import graphlib
import itertools
import math
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

# A record's offset and its number. A writer numbers the records of each partition from 0.
Numbered = tuple[int, int]

ALARMS = re.compile(r"ERROR|panicked|below its high watermark")
# A shard reads its clock once for all the requests of a turn.
TURN_S = 0.1

# The anomalies that Jepsen has found in Kafka, Redpanda, Bufstream and NATS.
DUPLICATES = "duplicates"
INCONSISTENT_OFFSETS = "inconsistent offsets"
LOST_MESSAGES = "lost messages"
STALE_MESSAGES = "stale messages"
ABORTED_READS = "aborted reads"
CIRCULAR_FLOW = "circular information flow"
CRASHES = "crashes"
HEALTHY_LOSS = "acknowledged writes lost in a healthy cluster"
FALSE_OFFSET_0 = "false offset 0"
STUCK = "stuck producers and consumers"
LONE_LEADER_LOSS = "writes lost when the ISR is the leader alone"
TORN = "torn transactions"
SPLIT_BRAIN = "split brain"
LATE_SYNC_LOSS = "loss from late syncs"
MINORITY_DAMAGE_LOSS = "loss from damaged files on a minority"
TOPICS_GONE = "whole topics gone after crashes"
# Two more, of the controllers.
LOST_CHANGES = "lost metadata changes"
UNCLEAN_ELECTIONS = "unclean elections"
# Two of the schema registry.
REUSED_IDS = "reused schema ids"
LOST_SCHEMAS = "lost schemas"
# Two of share groups.
REDELIVERED = "finished records delivered again"
SKIPPED = "skipped records"
# Three of back-off and scheduled delivery.
SHORT_PAUSES = "pauses cut short"
EARLY = "early records"
ALTERED = "altered records"
# One of `corelog cluster status`.
UNEXPLAINED = "failures that status does not explain"


class Fate(enum.Enum):
    """What has become of a version of a subject."""

    LIVE = enum.auto()
    SOFT_DELETED = enum.auto()
    GONE = enum.auto()


class Version(NamedTuple):
    subject: str
    version: int
    id: int
    schema: str


class Delivery(NamedTuple):
    """A record that a worker of a share group has got."""

    worker: str
    partition: int
    offset: int
    number: int
    since: float  # it was acquired after this time
    until: float  # and before this one
    attempt: int  # its delivery count


class Release(NamedTuple):
    sent: float  # after this time
    confirmed: float  # before this one


class Backoff(NamedTuple):
    """A share group's configs."""

    first_ms: int
    max_ms: int

    def pause_s(self, attempt: int) -> float:
        """After the delivery with that count. Jitter only adds to it."""
        return min(self.first_ms << (attempt - 1), self.max_ms) / 1000


class Content(NamedTuple):
    """What the target must have of a scheduled record, beside its number as the key."""

    partition: int
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]


class Promise(NamedTuple):
    """A record for a holding topic. Its times, and those below, are milliseconds since 1970."""

    written: int  # after this true time
    due: int
    content: Content
    # False until its transaction is asked to commit, and None while the result is unknown.
    is_acknowledged: bool | None


class Arrival(NamedTuple):
    """A record that a client has read from the target. A worker tells only the first fields."""

    number: int
    place: tuple[int, int]  # partition and offset
    read: float  # before this true time
    stamp: int | None = None  # when it was sent, by the scheduler's clock
    content: Content | None = None


class Jump(NamedTuple):
    """A node's clock was ahead, or behind if `ms` is negative.

    Each of its two steps lies between two true times, which are infinite until they have come.
    """

    ms: int
    set_wrong: tuple[float, float]
    set_right: tuple[float, float] = (math.inf, math.inf)


class Verdict(NamedTuple):
    """One run of `corelog cluster status`."""

    time: float  # when it began
    exit_code: int
    faults: frozenset[str]  # their kinds


class Anomaly(AssertionError):
    def __init__(self, name: str, evidence: str) -> None:
        super().__init__(f"{name}: {evidence}")
        self.name = name

    def after(self, loss: str | None) -> "Anomaly":
        """A test that provokes one cause of loss gives a loss the name of that cause."""
        is_loss = self.name in (LOST_MESSAGES, LOST_CHANGES, TOPICS_GONE)
        return Anomaly(loss, str(self)) if loss and is_loss else self


def expect(condition: object, anomaly: str, evidence: str) -> None:
    if not condition:
        raise Anomaly(anomaly, evidence)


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


@dataclass
class Transaction:
    """It writes its number to every partition of one topic."""

    number: int
    # None if its commit has failed, which may have either result.
    is_committed: bool | None = False
    # The transactions whose records it has read while it was open.
    reads: set[int] = field(default_factory=set)


def check_replicas(name: str, replicas: Sequence[Replica]) -> None:
    """All have equal batches, and hide the same aborted records."""
    first, *others = replicas
    for other in others:
        for ours, theirs in itertools.zip_longest(first.batches, other.batches):
            if ours != theirs:
                raise Anomaly(SPLIT_BRAIN, (
                    f"{name} diverges: {first.broker} has {ours}, {other.broker} has {theirs}"))
        expect(first.committed() == other.committed(), ABORTED_READS,
               f"{name} has different aborted transactions on {first.broker} and {other.broker}: "
               f"{sorted(first.aborted ^ other.aborted)[:5]}")


def check_sequence(name: str, records: Sequence[Numbered]) -> None:
    """The numbers are 0, 1, 2 and so on."""
    for expected, (offset, number) in enumerate(records):
        if number != expected:
            is_later = any(other == expected for _, other in records)
            raise Anomaly(
                DUPLICATES if number < expected else INCONSISTENT_OFFSETS if is_later
                else LOST_MESSAGES,
                f"{name} has record {number} at offset {offset} in place of {expected}")


def check_acknowledged(name: str, acknowledged: Iterable[Numbered]) -> None:
    """No offset was acknowledged for two records. A negative offset is unknown."""
    numbers: dict[int, int] = {}
    for offset, number in acknowledged:
        # `check_present` tells a false offset 0 from a loss.
        if offset > 0 and numbers.setdefault(offset, number) != number:
            raise Anomaly(LOST_MESSAGES, (
                f"{name} has acknowledged offset {offset} twice, for the records "
                f"{numbers[offset]} and {number}"))


def check_present(
        name: str, records: Sequence[Numbered], seen: Iterable[Numbered], how: str) -> None:
    """The log has each record that a client has seen. A negative offset is unknown."""
    offsets = {number: offset for offset, number in records}
    for offset, number in seen:
        if number not in offsets:
            raise Anomaly(LOST_MESSAGES, f"{name} lacks record {number}, {how} at offset {offset}")
        if offset >= 0 and offsets[number] != offset:
            raise Anomaly(INCONSISTENT_OFFSETS if offset else FALSE_OFFSET_0, (
                f"{name} has record {number} at offset {offsets[number]}, {how} at {offset}"))


def check_delivered(
        name: str, records: Sequence[Numbered], seen: set[Numbered], position: float) -> None:
    """A consumer has got each record of the log below its position."""
    missed = [record for record in records if record[0] < position and record not in seen]
    expect(not missed, STALE_MESSAGES,
           f"{name} has {len(missed)} records that were never delivered: {missed[:3]}")


def check_copy(name: str, copied: Sequence[Numbered], committed: int | None = None) -> None:
    """A copy made in transactions has each record once, and all below the committed offset.

    A transaction has records in several partitions and the offsets of their source. If only a part
    of it takes effect, the next one leaves a gap or a duplicate, or the final offset differs.
    """
    try:
        check_sequence(name, copied)
    except Anomaly as fault:
        raise Anomaly(TORN, str(fault)) from None
    expect(committed is None or len(copied) == max(committed, 0), TORN,
           f"{name} has {len(copied)} records, and offset {committed} of its source is committed")


def check_transactions(ended: Sequence[Transaction], logs: Sequence[Sequence[Numbered]]) -> None:
    """`logs` has the committed records of each partition."""
    visible = [{number for _, number in records} for records in logs]
    read = {number for transaction in ended for number in transaction.reads}
    for numbers, records in zip(visible, logs, strict=True):
        expect(len(numbers) == len(records), DUPLICATES, "a transaction has a record twice")
    for one in ended:
        count = sum(one.number in numbers for numbers in visible)
        evidence = f"transaction {one.number} is in {count} of {len(logs)} partitions"
        expect(count in (0, len(logs)), TORN, evidence)
        expect(count or not one.is_committed, LOST_MESSAGES, f"the committed {evidence}")
        expect(not count or one.is_committed is not False, ABORTED_READS, f"the aborted {evidence}")
        expect(count or one.number not in read, ABORTED_READS, f"{evidence}, and was read")
    try:
        graphlib.TopologicalSorter({one.number: one.reads for one in ended}).prepare()
    except graphlib.CycleError as cycle:
        evidence = f"each of the transactions {cycle.args[1]} was read by the next"
        raise Anomaly(CIRCULAR_FLOW, evidence) from None


def check_offset(name: str, acknowledged: int, fetched: int) -> None:
    expect(fetched >= acknowledged, LOST_MESSAGES,
           f"the committed offset of {name} went back from {acknowledged} to {fetched}")


def check_progress(name: str, successes: int, wanted: int) -> None:
    """For a client whose time is up."""
    expect(successes >= wanted, STUCK, f"{name} makes no progress")


def check_explained(client: str, since: float, limit_s: float, verdicts: Sequence[Verdict],
                    causes: frozenset[str] | None) -> None:
    """The client has failed from `since` until after the last verdict. For at most `limit_s` of
    that time in a row, status may fail to name one of `causes`, or without these any cause."""
    silent = []
    for verdict in verdicts:
        # Missing replicas alone fail no client.
        named = verdict.faults & causes if causes else verdict.faults - {"under_replicated"}
        if verdict.exit_code != 0 and named:
            since, silent = max(since, verdict.time), []
        elif verdict.time >= since:
            silent.append(verdict)
    # A single verdict may follow a pause of the whole machine.
    if len(silent) > 1:
        last = silent[-1]
        expect(last.time - since < limit_s, UNEXPLAINED,
               f"{client} has failed for {last.time - since:.0f} s, and status exits with "
               f"{last.exit_code} and the faults {sorted(last.faults)}")


def check_topics(permitted: Mapping[str, set[int | None]],
                 shown: Mapping[str, Mapping[str, int]]) -> None:
    """Each broker shows each topic in a permitted state, and all show the same.

    A state is the value of a config, or None for a topic that does not exist.
    """
    for broker, topics in shown.items():
        for topic, states in permitted.items():
            if (state := topics.get(topic)) not in states:
                raise Anomaly(TOPICS_GONE if state is None else LOST_CHANGES,
                              f"{broker} shows {topic} as {state}, not as one of {states}")
    for one, other in itertools.pairwise(shown):
        expect(shown[one] == shown[other], SPLIT_BRAIN,
               f"{one} and {other} differ in {shown[one].items() ^ shown[other].items()}")


def check_claims(claims: Iterable[tuple[str, object]]) -> None:
    """No two nodes have ever named different values for one subject, such as an epoch's leader."""
    values: dict[str, object] = {}
    for subject, value in claims:
        first = values.setdefault(subject, value)
        expect(first == value, SPLIT_BRAIN, f"{subject} is both {first} and {value}")


def check_elections(by_metadata: int, by_metric: float) -> None:
    expect(by_metadata == by_metric == 0, UNCLEAN_ELECTIONS,
           f"the metadata log has {by_metadata}, and the metrics count {by_metric:.0f}")


def check_ids(acknowledged: Mapping[Version, Fate]) -> None:
    """No schema is registered again after its delete, so ids and schemas are one to one."""
    seen: dict[object, Version] = {}
    for one, fate in acknowledged.items():
        # A permanent delete frees a version's number.
        place = one if fate == Fate.GONE else (one.subject, one.version)
        for key in (one.id, one.schema, place):
            other = seen.setdefault(key, one)
            expect((other.id, other.schema) == (one.id, one.schema), REUSED_IDS, f"{other}, {one}")


def check_schemas(acknowledged: Mapping[Version, Fate],
                  nodes: Mapping[str, Mapping[Version, Fate]]) -> None:
    """Each node has exactly the acknowledged registrations and deletes."""
    for name, found in nodes.items():
        for one in acknowledged.keys() | found.keys():
            wanted, fate = acknowledged.get(one, Fate.GONE), found.get(one, Fate.GONE)
            expect(fate == wanted, LOST_SCHEMAS, f"at {name}, {one} is {fate}, not {wanted}")


def check_exit(name: str, status: int | None, log: str) -> None:
    """For a node that must be running."""
    expect(status is None, CRASHES, f"{name} has ended with status {status}; {log}")


def check_redeliveries(name: str, deliveries: Iterable[Delivery],
                       confirmed: Mapping[tuple[int, int], float]) -> None:
    """No record is acquired after its acceptance or rejection was confirmed."""
    for one in deliveries:
        at = confirmed.get((one.partition, one.offset), one.since)
        expect(one.since <= at, REDELIVERED, (
            f"{one.worker} got offset {one.offset} of {name}-{one.partition} at least "
            f"{one.since - at:.3f} s after the confirmation"))


def check_finished(name: str, written: Sequence[Sequence[Numbered]],
                   finished: set[tuple[int, int]]) -> None:
    """Each record was delivered until a worker accepted or rejected it.

    `finished` has partitions and numbers, since a writer is not always told a record's offset.
    """
    for index, records in enumerate(written):
        missing = [number for _, number in records if (index, number) not in finished]
        expect(not missing, SKIPPED,
               f"{len(missing)} records of {name}-{index}, first the numbers {missing[:10]}")


def check_pauses(name: str, backoff: Backoff, deliveries: Sequence[Delivery],
                 releases: Mapping[Delivery, Release]) -> int:
    """No released record comes again before its pause is over. Returns how many it could judge.

    A new leader starts a pause again, which only prolongs it. But a pause may begin before the
    release, with the end of a lock or a session. So a release counts only if it was confirmed
    before such a pause could have ended and returned the record to the same worker.
    """
    starts: dict[tuple[int, int, int], float] = {}
    for one in deliveries:
        release, key = releases.get(one), (one.partition, one.offset, one.attempt)
        start = -math.inf
        if release and release.confirmed - one.since < backoff.pause_s(one.attempt):
            start = release.sent
        # A new leader may repeat a count.
        starts[key] = min(start, starts.get(key, start))
    judged = 0
    for one in deliveries:
        start = starts.get((one.partition, one.offset, one.attempt - 1), -math.inf)
        if start > -math.inf:
            judged, pause = judged + 1, backoff.pause_s(one.attempt - 1)
            expect(one.until - start >= pause - TURN_S, SHORT_PAUSES, (
                f"{one.worker} got delivery {one.attempt} of offset {one.offset} of "
                f"{name}-{one.partition} at most {one.until - start:.3f} s after the release, "
                f"not {pause} s"))
    return judged


def check_arrivals(name: str, promises: Mapping[int, Promise], arrivals: Iterable[Arrival],
                   jumps: Sequence[Jump]) -> None:
    """Each record that has arrived was written and not aborted, and is single, whole and due."""
    places: dict[int, tuple[int, int]] = {}
    for one in arrivals:
        record = f"{name} has record {one.number} at offset {one.place[1]} of {one.place[0]}"
        expect(one.number in promises, ALTERED, f"{record}, which nobody has written")
        promise, first = promises[one.number], places.setdefault(one.number, one.place)
        expect(promise.is_acknowledged is not False, ABORTED_READS, f"{record}, which was aborted")
        expect(first == one.place, DUPLICATES, f"{record}, and at offset {first[1]} of {first[0]}")
        if one.content not in (None, promise.content):
            raise Anomaly(ALTERED, f"{record} as {one.content}, not as {promise.content}")
        check_due(record, promise, one, jumps)


def check_due(record: str, promise: Promise, arrival: Arrival, jumps: Sequence[Jump]) -> None:
    """Between its writing and its arrival, some node's clock has shown the record's time.

    Its timestamp tells that of the sender's own clock, unless a clock was put back meanwhile.
    """
    met = [one for one in jumps
           if one.set_wrong[0] <= arrival.read and promise.written <= one.set_right[1]]
    latest = max([arrival.read, *(min(arrival.read, one.set_right[1]) + one.ms for one in met)])
    expect(promise.due <= latest, EARLY,
           f"{record}, read {promise.due - latest:.0f} ms before any clock showed its time")
    steps_back = [one.set_right if one.ms > 0 else one.set_wrong for one in met]
    is_put_back = any(
        first <= arrival.read and promise.written <= last for first, last in steps_back)
    if arrival.stamp is not None and not is_put_back:
        expect(promise.due <= arrival.stamp, EARLY,
               f"{record}, sent {promise.due - arrival.stamp} ms before its time")


def check_kept(name: str, promises: Mapping[int, Promise], arrivals: Iterable[Arrival]) -> None:
    """Each acknowledged record has arrived."""
    arrived = {one.number for one in arrivals}
    missing = sorted(number for number, one in promises.items()
                     if one.is_acknowledged and number not in arrived)
    expect(not missing, LOST_MESSAGES,
           f"{name} lacks {len(missing)} scheduled records, first the numbers {missing[:10]}")


def check_log(name: str, text: str, expected: Sequence[str]) -> None:
    """A Corelog log has no panic, and no error but those that match an `expected` pattern."""
    for line in filter(ALARMS.search, text.splitlines()):
        expect("panicked" not in line, CRASHES, f"{name} logged: {line}")
        assert any(re.search(one, line) for one in expected), f"{name} logged: {line}"
