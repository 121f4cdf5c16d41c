"""Stock clients of a single node with its default store."""

import contextlib
import json
import os
from urllib.request import ProxyHandler, build_opener

from confluent_kafka import ShareConsumer, TopicPartition

from ..admin import EARLIEST, EARLIEST_LOCAL, PATIENCE_S, require, until
from ..commands import UNHEALTHY, await_finding, await_health, corelog, expect_refusal
from ..disks import damage, segments
from ..mirroring.logs import COMMITTED, ends
from ..plans import staged
from ..stage import Stage
from .history import RECORDS, History, Record, expect_records, write_transactions
from .sites import (
    SINGLE,
    VERIFY,
    attempt,
    await_offsets,
    await_upload,
    expect_store_errors,
    tier,
)

DIRECTORY = staged("directory", quick=True, is_checked=False, **SINGLE)


def work(history: History, count: int) -> list[Record]:
    """The records that a new share group gets."""
    stage, found = history.stage, []
    corelog(stage, "config set group workers share.auto.offset.reset=earliest "
                   f"share.isolation.level={COMMITTED}")
    worker = ShareConsumer({"bootstrap.servers": stage.cluster.bootstrap, "group.id": "workers",
                            "fetch.wait.max.ms": 50})

    def poll() -> None:
        found.extend(map(Record.of, worker.poll(0.2)))
        require(len(found) >= count, f"the share group has {len(found)} of {count} records")

    with contextlib.closing(worker):
        worker.subscribe([history.topic])
        until(poll, pause_s=0)
    return sorted(found)


def through_proxy(history: History, flags: str) -> list[tuple[int, bytes]]:
    address, found = history.stage.cluster.broker(1).settings["rest.listener"], []
    url = f"http://{address}/topics/{history.topic}/records?format=string{flags}"
    while True:
        with build_opener(ProxyHandler({})).open(url, timeout=PATIENCE_S) as response:
            page = json.load(response)
        if not page["data"]:
            return found
        found += [(one["offset"], one["value"]["data"].encode()) for one in page["data"]]
        url = page["metadata"]["next"]


@DIRECTORY
def test_readers(stage: Stage) -> None:
    """Tiering is turned on for a topic that has records."""
    history, node = History(stage, "read"), stage.cluster.broker(1)
    aborted = write_transactions(history)
    history.offload()
    history.write()
    node.kill()
    node.start()
    committed = [one for one in history.records if one not in aborted]
    expect_records(work(history, len(committed)), committed)
    history.check()
    for start in (0, aborted[-7].offset):
        expect_records(history.read(history.consumer(COMMITTED, start)),
                       [one for one in committed if one.offset >= start])
    for flags, wanted in (("", committed), ("&isolation_level=read_uncommitted", history.records)):
        assert through_proxy(history, flags) == [(one.offset, one.value) for one in wanted], flags
    with contextlib.closing(history.consumer()) as consumer:
        # The markers have later times than all records.
        for one in history.records[:2 * RECORDS:13]:
            place = TopicPartition(history.topic, 0, one.timestamp - 1)
            found, = consumer.offsets_for_times([place], PATIENCE_S)
            assert found.offset == one.offset, f"the time of offset {one.offset} gives {found}"


@DIRECTORY
def test_unusable_objects(stage: Stage) -> None:
    """A consumer waits at a missing object and at a damaged one, and skips nothing."""
    history = History.in_both_tiers(stage, "harmed")
    expect_store_errors(stage)
    missing, damaged = history.objects()[1:3]
    originals = {path: path.read_bytes() for path in (missing, damaged)}
    missing.unlink()
    damage(damaged)
    consumer = history.consumer()
    for path, original in originals.items():
        await_finding(stage, "remote_read_failed", path.name, VERIFY)
        done = attempt(stage, VERIFY)
        assert done.returncode == UNHEALTHY and path.name in done.stdout, done
        path.write_bytes(original)
    expect_records(history.read(consumer), history.records)
    corelog(stage, VERIFY)
    await_health(stage)


@DIRECTORY
def test_repair(stage: Stage) -> None:
    """The store has the only sound copy of a local segment, and answers late after a start."""
    history, node = History(stage, "repaired"), stage.cluster.broker(1)
    stage.expect_errors(node, "repaired-0")
    tier(stage, history.topic, local_ms=86_400_000, segment_ms=1)
    history.write()
    history.write()
    await_upload(stage, history.topic, RECORDS)
    first, manifest = segments(stage, node, history.topic)[0], history.folder / "manifest"
    expect_store_errors(stage)
    node.stop()
    hidden = manifest.rename(node.directory / "manifest")
    manifest.mkdir()
    node.start()
    damage(first)
    consumer = history.consumer()
    await_finding(stage, "segment_damaged", "repaired-0")
    assert consumer.poll(1) is None, "the consumer does not wait for the store"
    manifest.rmdir()
    hidden.rename(manifest)
    expect_records(history.read(consumer), history.records)
    until(lambda: require(attempt(stage, "cluster verify repaired").returncode == 0, "no repair"))
    assert ends(stage, history.topic, EARLIEST_LOCAL) == [0]
    await_health(stage)


@DIRECTORY
def test_removal(stage: Stage) -> None:
    """DeleteRecords, off, on again, and the topic's deletion."""
    history, off = History.in_both_tiers(stage, "gone"), "remote.storage.enable=false"
    first = history.objects()[0]
    corelog(stage, f"topic delete-records gone --before {RECORDS - 3}")
    del history.records[:RECORDS - 3]
    until(lambda: require(not first.exists(), f"{first} remains"))
    expect_refusal(stage, f"config set topic gone {off}", "remote.log.delete.on.disable")
    history.check()
    corelog(stage, f"config set topic gone {off} remote.log.delete.on.disable=true")
    await_offsets(stage, "gone", EARLIEST, [RECORDS])
    del history.records[:3]
    until(lambda: require(not history.objects(), f"{history.objects()} remain"))
    history.offload()
    history.check()
    stage.admin.delete("gone")
    # Unlike `rglob`, `walk` passes over a directory that is removed meanwhile.
    until(lambda: require(not any(files for _, _, files in os.walk(history.folder.parent)),
                          f"{history.folder.parent} has files"))
