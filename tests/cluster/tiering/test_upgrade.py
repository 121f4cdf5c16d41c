"""A cluster of the first release with tiers, backups and mirrors is upgraded node by node."""

from pathlib import Path

from .. import upgrading
from ..mirroring.mirror import Mirror
from ..mirroring.sites import open_source
from ..operating import corelog
from ..stage import Stage
from .history import History
from .sites import SINGLE


def rolling(current: Path, stage: Stage) -> None:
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
