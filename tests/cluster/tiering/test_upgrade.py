"""A cluster of the first release with tiers, backups and mirrors is upgraded node by node."""

import functools
from pathlib import Path

from .. import upgrading
from ..commands import corelog
from ..mirroring.mirror import Mirror
from ..mirroring.sites import open_source
from ..plans import staged
from ..stage import Stage
from .history import History
from .sites import BACKUPS, MINIO, SINGLE, THREE, Site
from .stores import URL

rolling = functools.partial(staged, **THREE | {"is_loaded": True}, release=upgrading.TIERS,
                            corelog_settings=BACKUPS)


class SharedDirectory(Site):
    """All nodes have one directory as their store."""

    def prepare(self) -> None:
        store = self.directory / "store"
        store.mkdir()
        self.corelog_settings = self.corelog_settings | {URL: f"file://{store}"}
        super().prepare()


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


@rolling("upgrade-s3", **MINIO)
def test_with_s3(binary: Path, stage: Stage) -> None:
    roll(binary, stage)


@rolling("upgrade-directory", make=SharedDirectory)
def test_with_a_shared_directory(binary: Path, stage: Stage) -> None:
    roll(binary, stage)
