"""A cluster of the first release with tiers, backups and mirrors is upgraded node by node."""

import functools
import shutil
from pathlib import Path

from .. import upgrading
from ..admin import require, until
from ..commands import ask, await_finding, corelog
from ..mirroring.mirror import Mirror
from ..mirroring.sites import open_source
from ..plans import staged
from ..stage import Stage
from .history import History
from .sites import BACKUPS, MINIO, SINGLE, THREE, SharedDirectory, expect_store_errors, topic_id

DELETED = 7

rolling = functools.partial(staged, **THREE | {"is_loaded": True}, release=upgrading.TIERS,
                            corelog_settings=BACKUPS)


def roll(current: Path, stage: Stage) -> None:
    """Each binary uploads, copies and reads after the other has."""
    first, *others = stage.cluster.nodes
    tiered = History.in_both_tiers(stage, "tiered")
    mirrored = History(open_source(stage, SINGLE), "mirrored")
    copy = Mirror("standby", mirrored.stage, stage)
    copy.create(f"--topics {mirrored.topic}")
    stage.cluster.binary = current
    steps = [(first, first), (first, others[0]), *((node, node) for node in others)]
    for upgraded, leader in steps:
        if upgraded is others[-1]:
            await_finding(stage, "remote_store", f"broker {upgraded.id} runs an earlier release")
        upgrading.restart(stage, upgraded, current)
        with upgrading.leading(stage, leader):
            tiered.write()
            tiered.offload()
            tiered.check()
            mirrored.write()
            copy.await_copy([mirrored.topic])
    corelog(stage, "cluster verify --remote")
    assert copy.promote() == [mirrored.topic]
    assert copy.compare([mirrored.topic])
    # The history begins without a command.
    until(lambda: require(ask(stage, "topic history")["keep_ms"], "there is no history"))
    corelog(stage, f"topic delete {tiered.topic}")
    (kept,) = ask(stage, f"topic history {tiered.topic}")["topics"]
    assert kept["deleted_ms"] and kept["from_ms"] and kept["history_bytes"], kept


@rolling("upgrade-s3", **MINIO)
def test_with_s3(binary: Path, stage: Stage) -> None:
    roll(binary, stage)


@rolling("upgrade-directory", make=SharedDirectory)
def test_with_a_shared_directory(binary: Path, stage: Stage) -> None:
    roll(binary, stage)


@rolling("upgrade-starts", make=SharedDirectory)
def test_starts_that_the_earlier_release_has_yet_to_learn(binary: Path, stage: Stage) -> None:
    """During an outage one replica is rescanned, and a backup is to become a tier."""
    expect_store_errors(stage)
    rescanned, converted = History.in_both_tiers(stage, "rescanned"), History(stage, "converted")
    converted.write()
    for history in (rescanned, converted):
        corelog(stage, f"topic delete-records {history.topic} --before {DELETED}")
        del history.records[:DELETED]
    store, harmed = stage.cluster.directory / "store", stage.cluster.broker(3)
    folder = store / topic_id(stage, converted.topic) / "0"
    until(lambda: require(any(folder.glob("*.log")), "there is no backup"))
    away = store.rename(store.with_name("away"))
    corelog(stage, f"config set topic {converted.topic} remote.storage.enable=true")
    harmed.stop()
    shutil.rmtree(harmed.data / "manifest")
    stage.expect_errors(harmed, "manifest|salvage")
    harmed.start()
    stage.cluster.binary = binary
    for node in reversed(stage.cluster.nodes):
        upgrading.restart(stage, node, binary)
    away.rename(store)
    for node in reversed(stage.cluster.nodes):
        with upgrading.leading(stage, node):
            for history in (rescanned, converted):
                history.write()
                history.offload()
                history.check()
    corelog(stage, "cluster verify --remote")


@rolling("upgrade-switches", make=SharedDirectory)
def test_switches_while_the_releases_differ(binary: Path, stage: Stage) -> None:
    """Each release continues a manifest in which the other has turned a backup into a tier."""
    new, old, last = stage.cluster.nodes
    one, other = History(stage, "by-new", [new, old, last]), History(stage, "by-old")
    manifests = [stage.cluster.directory / "store" / topic_id(stage, it.topic) / "0/manifest"
                 for it in (one, other)]

    def versions() -> set[int]:
        return {path.read_bytes()[4] for path in manifests}

    def use(*histories: History) -> None:
        for history in histories:
            history.write()
            history.offload()
            history.check()

    for history, manifest in zip((one, other), manifests, strict=True):
        history.write()
        until(lambda at=manifest.parent: require(any(at.glob("*.log")), "there is no backup"))
    stage.cluster.binary = binary
    upgrading.restart(stage, new, binary)
    # Only a controller of the old release turns tiering on while it has old brokers.
    corelog(stage, f"config set broker all drained.nodes={new.id}")
    until(lambda: require(stage.admin.active_controller() is not new, "the new node leads"))
    corelog(stage, "config set broker all --unset drained.nodes")
    stage.admin.settle()
    use(one)
    for leader in (old, new):
        with upgrading.leading(stage, leader):
            use(one, other)
        assert versions() == {1}
    for node in (old, last):
        upgrading.restart(stage, node, binary)
    until(lambda: require(versions() == {2}, "a manifest has the old format"))
    use(one, other)
    corelog(stage, "cluster verify --remote")
