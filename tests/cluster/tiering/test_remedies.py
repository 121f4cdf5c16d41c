"""Provokes the findings about a store, and does what their remedies say."""

import re
import shutil
from pathlib import Path

from ..admin import EARLIEST, EARLIEST_LOCAL
from ..commands import await_finding, await_health, corelog, printed_command
from ..mirroring.logs import ends
from ..plans import staged
from ..stage import Stage
from .history import RECORDS, History, begin, expect_service
from .sites import BACKUPS, MINIO, SINGLE, THREE, await_offload, minio, restart, tier

OF_THREE = staged("store-remedies", **THREE, **MINIO)
OF_ONE = staged("store-remedies-single", is_checked=False, **SINGLE, corelog_settings=BACKUPS)


def adopt(stage: Stage, store: Path, problem: str) -> None:
    finding = await_finding(stage, "remote_store", problem, "create an empty object")
    (store / re.findall("`(adopt-.*?)`", finding["remedy"])[0]).touch()


@OF_THREE
def test_stalled_upload(stage: Stage) -> None:
    history = begin(stage, "stalled")
    with minio(stage).outage():
        history.write()
        tier(stage, history.topic)
        await_finding(stage, "remote_upload_stalled", "stalled-0", "check the store")
        assert ends(stage, history.topic, EARLIEST_LOCAL) == [RECORDS]
    expect_service(history)


@OF_THREE
def test_waiting_replica(stage: Stage) -> None:
    """A new replica needs the store, and then copies only the local records."""
    history, node = begin(stage, "joined"), stage.cluster.broker(3)
    with minio(stage).outage():
        node.kill()
        stage.cluster.replace_disk(node)
        node.start()
        await_finding(stage, "replica_awaits_store", "joined-0", "check the store")
        history.write()
    stage.admin.settle()
    assert re.search(f"joined-0.* restarts at {RECORDS};", node.output()), f"{node} copies history"
    stage.admin.reassign(history.topic, [(3, 1, 2)])
    stage.admin.settle()
    expect_service(history)


@OF_THREE
def test_held_leader(stage: Stage) -> None:
    """A stale replica wins an unclean election, and the store has the records that it lacks."""
    history, (first, stale, _) = begin(stage, "held"), stage.cluster.brokers
    stage.expect_unclean_election(history.topic)
    stage.admin.reassign(history.topic, [(1, 2)])
    corelog(stage, "config set topic held min.insync.replicas=1")
    stale.stop()
    history.write()
    history.offload()
    with minio(stage).outage():
        first.kill()
        stale.start()
        corelog(stage, f"{printed_command(await_finding(stage, 'offline', 'held-0'))} --yes", stale)
        await_finding(stage, "remote_recovery_stalled", "held-0", "check the store")
    history.check()
    first.start()
    stage.admin.settle()
    expect_service(history)


@OF_ONE
def test_missing_manifest(stage: Stage) -> None:
    history, node = begin(stage, "unlisted"), stage.cluster.broker(1)
    manifest = history.folder / "manifest"
    node.stop()
    kept = manifest.rename(node.directory / "manifest")
    node.start()
    await_finding(stage, "remote_data_missing", "unlisted-0", "restore the objects")
    assert ends(stage, history.topic, EARLIEST) == [0]
    kept.rename(manifest)
    expect_service(history)


@OF_ONE
def test_lost_store(stage: Stage) -> None:
    """The operator adopts an empty store, and gives up the remote records."""
    history, node = begin(stage, "bereft"), stage.cluster.broker(1)
    store = node.data / "remote"
    node.stop()
    shutil.rmtree(store)
    store.mkdir()
    node.start()
    adopt(stage, store, "lacks the object")
    await_finding(stage, "remote_data_missing", "bereft-0", "DeleteRecords")
    corelog(stage, f"topic delete-records bereft --before {RECORDS}")
    del history.records[:RECORDS]
    expect_service(history)


@OF_ONE
def test_late_backup(stage: Stage) -> None:
    rate = "remote.log.manager.copy.max.bytes.per.second"
    corelog(stage, f"config set broker all {rate}=100")
    history = History(stage, "late")
    history.write()
    await_finding(stage, "backup_late", "late-0", f"raise {rate}")
    corelog(stage, f"config set broker all {rate}=100MiB")
    await_health(stage)
    expect_service(history)


@OF_ONE
def test_older_files(stage: Stage) -> None:
    """A node returns from a copy of its disk, and gives uploaded offsets to other records."""
    history, node = begin(stage, "forked"), stage.cluster.broker(1)
    stage.expect_errors(node, "forked-0")
    tier(stage, history.topic)
    node.stop()
    copy = shutil.copytree(node.data, node.directory / "copy")
    node.start()
    restart(node)
    history.write()
    await_offload(stage, history.topic)
    node.stop()
    (node.data / "remote").rename(store := node.directory / "remote")
    node.wipe()
    shutil.rmtree(copy / "remote")
    store.rename(copy / "remote")
    copy.rename(node.data)
    node.start()
    forked = history.write()
    del history.records[-RECORDS:]
    adopt(stage, node.data / "remote", "another copy")
    corelog(stage, printed_command(await_finding(stage, "remote_conflict", "forked-0", "reclaim")))
    history.check()
    kept = b"".join(one.read_bytes() for one in node.data.glob("truncated/**/*") if one.is_file())
    assert all(one.value in kept for one in forked), "truncated/ lacks differing records"
    stage.accept_truncation(node)
    expect_service(history)
