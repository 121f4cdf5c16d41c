"""What leaves a log by itself, and what must not: compacted topics hold the latest value of every
key for every client, and a disk does not fill up under a writer that never stops."""

import functools
import os
import random
import re
import time

import pytest

from tests.clients.suite.clients import SURVIVORS
from tests.clients.python.protocol import Record
from tests.clients.suite.report import BUSY_AT_ONCE, eventually, expect, say, side_by_side
from tests.clients.suite.scenarios import COMPACTED, MIB
from tests.clients.suite.tools import DUMP_LOG

KEYS, WRITTEN, VALUE_BYTES = 50, 700, 2_000  # more than a segment from each client
CODECS = ("zstd", "none", "lz4", "gzip", "snappy")
PATIENCE_S = 60

# Topics that keep about 4 MiB each, by the configs that say so.
POLICIES = {
    "bytes": {"retention_bytes": str(3 * MIB)},
    "time": {"retention_ms": "2000"},
    "bytes-or-time": {"retention_bytes": str(3 * MIB), "retention_ms": "4000"},
    "rolled": {"retention_ms": "1000", "segment_ms": "1000", "segment_bytes": str(64 * MIB)},
    "compact": COMPACTED,
    "compact-soon": COMPACTED | {"max_compaction_lag_ms": "1000", "segment_bytes": str(8 * MIB)},
    "compact-delete": COMPACTED | {"cleanup_policy": "compact,delete", "retention_ms": "3000"},
    "compact-large": COMPACTED | {"min_cleanable_dirty_ratio": "0.5"},
}
# It has no idempotent producer, and ends at a batch without records, which compaction leaves of the
# last of one.
NOT_IF_IDEMPOTENT = ("kafka-go",)
ROUND_S = 0.4  # between two requests to a topic: time-based retention keeps more of a faster writer
PART = 200  # records of a request


@pytest.mark.parametrize("idempotent", [False, True], ids=["plain", "idempotent"])
def test_latest(clients, helper, topic, idempotent):
    """Each writes in its own way; once the log is compacted, each reads the same keys and values."""
    helper.create(topic, **COMPACTED)
    clients = [clients[one] for one in SURVIVORS if not idempotent or one not in NOT_IF_IDEMPOTENT]
    wanted = {}
    for number, client in enumerate(clients):
        records = keyed(random.Random(number), deletes=idempotent)
        codec = CODECS[number % len(CODECS)]
        client.produce(topic, records, codec=codec, idempotent=idempotent)
        wanted |= {record.key: record.value for record in records}
    wanted = {key: value for key, value in wanted.items() if value is not None}
    written = helper.offset(topic, "latest")
    deadline = time.monotonic() + PATIENCE_S
    while (left := len(read(helper, topic, written))) > written / 2:
        if time.monotonic() > deadline:
            raise AssertionError(f"{left} of {written} records are left after {PATIENCE_S} s")
    side_by_side([
        functools.partial(reads_latest, client, topic, written, wanted) for client in clients],
        BUSY_AT_ONCE)


def reads_latest(client, topic, end, wanted):
    found = read(client, topic, end)
    offsets = [record.offset for record in found]
    expect(offsets, sorted(set(offsets)), f"offsets that {client.name} reads")
    values = {record.key: record.value for record in found}
    values = {key: value for key, value in values.items() if value is not None}
    expect(values == wanted, True, f"{client.name} reads the latest values")


def test_dump_log(broker, helper, tools, topic):
    """Kafka's kafka-dump-log finds in a compacted segment the records that a client reads."""
    def first_segments():
        return set(broker.data.rglob("0" * 20 + "*.log"))

    others = {path.parent for path in first_segments()}
    helper.create(topic, **COMPACTED)
    # Small batches, so that the first segment is nearly full and keeps records. Before a batch of
    # 1 MB it would be closed with a few, all of which compaction removes.
    records = keyed(random.Random(1), deletes=False)
    for start in range(0, WRITTEN, 100):
        helper.produce(topic, records[start:start + 100])
    deadline = time.monotonic() + PATIENCE_S
    while len(left := read(helper, topic, WRITTEN)) == WRITTEN:
        expect(time.monotonic() < deadline, True, "the log is compacted in time")
    files = [path for path in first_segments()
             if path.parent not in others and left[0].value in path.read_bytes()]
    smallest = min(files, key=lambda path: path.stat().st_size)
    output = tools.run_offline(DUMP_LOG, "--deep-iteration", "--files", str(smallest))
    expect("isvalid: false" in output or "invalid bytes" in output, False, "damage in the segment")
    offsets = [int(found) for found in re.findall(r"\| offset: (\d+)", output)]
    expect(offsets, [record.offset for record in left[:max(len(offsets), 1)]], "its offsets")


def keyed(chance, deletes):
    """Records of a few keys again and again; now and then one is deleted, if that is wanted."""
    def record(index):
        value = None if deletes and index % 17 == 3 else chance.randbytes(VALUE_BYTES)
        return Record(value, b"key-%d" % chance.randrange(KEYS), 0)

    return [record(index) for index in range(WRITTEN)]


def read(client, topic, end):
    """All records before the offset `end`. Their number is unknown, so the client reads for a
    while, and for longer if it has not reached the last one."""
    for wait_ms in (1_500, 6_000, 40_000):
        found = client.consume(topic, -2, 1_000_000, fetch_bytes=64 * MIB, wait_ms=wait_ms)
        if found and found[-1].offset == end - 1:
            return found
    raise AssertionError(f"{client.name} does not reach offset {end - 1} of {topic}")


@pytest.mark.parametrize("seconds", [30, pytest.param(600, marks=pytest.mark.soak)])
def test_flat(broker, helper, name, seconds):
    """Topics of all policies are written to steadily; the disk holds what they keep."""
    topics = [f"{name}-{policy}" for policy in POLICIES]
    for topic, configs in zip(topics, POLICIES.values()):
        helper.create(topic, **({"segment_bytes": str(MIB)} | configs))
    chance, written, used = random.Random(1), 0, []
    rounds = int(seconds / ROUND_S)
    for _ in range(rounds):
        due = time.monotonic() + ROUND_S
        records = [
            Record(chance.randbytes(VALUE_BYTES), b"key-%d" % chance.randrange(KEYS), 0)
            for _ in range(PART)]
        for topic in topics:
            helper.produce(topic, records)
            written += PART * VALUE_BYTES
        used.append(stored(broker.data))
        time.sleep(max(0, due - time.monotonic()))
    warm, last = max(used[rounds // 3:2 * rounds // 3]), max(used[2 * rounds // 3:])
    sizes = f"{written >> 20} MiB written, {warm >> 20} and then {last >> 20} MiB on the disk"
    say(sizes)
    if last > 1.5 * warm or last > written / 2:
        raise AssertionError(sizes)
    for topic, configs in zip(topics, POLICIES.values()):
        # Whole segments go, and the active one is not compacted.
        most = int(configs.get("retention_bytes", 0)) + int(configs.get("segment_bytes", MIB)) + MIB
        most = 0 if "retention_ms" in configs else most
        eventually(lambda: max(kept(helper, topic, configs), most), most,
                   f"bytes that {topic} keeps", PATIENCE_S)


def kept(helper, topic, configs):
    """Bytes of the values that a topic has."""
    if configs.get("cleanup_policy") == "compact":
        return len(read(helper, topic, helper.offset(topic, "latest"))) * VALUE_BYTES
    return (helper.offset(topic, "latest") - helper.offset(topic, "earliest")) * VALUE_BYTES


def stored(directory):
    """Bytes of all segments, those included that are about to be removed."""
    found = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            if name.endswith((".log", ".deleted", ".cleaned", ".swap")) or folder.endswith("removed"):
                try:
                    found += os.stat(os.path.join(folder, name)).st_size
                except FileNotFoundError:
                    pass  # removed just now
    return found
