"""Power cuts of three combined nodes at one instant."""

import functools
import time
from collections.abc import Callable

import pytest

from . import checks
from .client import LEDGER
from .commands import corelog
from .launch import ARRANGEMENTS
from .plans import staged
from .power import FolderCluster, PoweredCluster
from .stage import Stage
from .voters import recovering_cleanly
from .workload import Ledger

# Long enough for a response that is given too early to reach its client.
PAUSE_S = 0.1
LOAD_S = (0.2, 1.5)
# So that writes are in flight at most cuts.
BUSY_PAUSE_S = 0.005
# So that some cuts meet a snapshot of the quorum or of a broker.
SNAPSHOTS = {"metadata.log.max.record.bytes.between.snapshots": 16 << 10}

QUICK_CUTS = 3

powered = functools.partial(
    staged, is_checked=False, is_isolated=False, make=PoweredCluster, is_light=True,
    controller_settings=SNAPSHOTS, **ARRANGEMENTS["combined"])


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """All `--rounds` cut the power of one cluster."""
    if "number" in metafunc.fixturenames:
        rounds = max(QUICK_CUTS, metafunc.config.getoption("rounds"))
        metafunc.parametrize("number", [
            pytest.param(number, marks=[] if number <= QUICK_CUTS else pytest.mark.soak)
            for number in range(1, rounds + 1)])


def cut_power(stage: Stage) -> None:
    """One round. Nobody acts after the cut but to start the nodes."""
    cluster, workload = stage.cluster, stage.workload
    assert isinstance(cluster, PoweredCluster) and cluster.disk is not None
    stage.loss = checks.LATE_SYNC_LOSS
    with recovering_cleanly(stage):
        workload.ledger.pause_s = BUSY_PAUSE_S
        time.sleep(stage.chance.uniform(*LOAD_S))
        cluster.disk.freeze(stage.chance)
        time.sleep(PAUSE_S)
        cluster.disk.cut(cluster.nodes)
        workload.ledger.pause_s = Ledger.pause_s
        unflushed = cluster.disk.restore(stage.chance)
        stage.note(f"the power is back; {unflushed} writes were not flushed")
        cluster.reboot()
        cluster.start_all(cluster.nodes)
        workload.check_metadata()
        stage.admin.settle()
        workload.check()
    workload.await_progress()
    stage.check_logs()


@powered("power", quick=True)
def test_cut(stage: Stage, number: int) -> None:
    cut_power(stage)


@powered("power-folder", make=FolderCluster)
def test_cut_under_a_fuse_folder(stage: Stage, number: int) -> None:
    cut_power(stage)


@powered("power-groups", is_light=False)
def test_cut_with_groups_and_transactions(stage: Stage) -> None:
    cut_power(stage)


def late_syncs(stage: Stage) -> str:
    """The disk confirms flushes that it has not done. Topic changes stop, to leave one loss."""
    cluster, changes = stage.cluster, stage.workload.changes
    assert isinstance(cluster, PoweredCluster) and cluster.disk is not None and changes is not None
    changes.over.set()
    changes.join()
    cluster.disk.lies_from = len(cluster.disk.entries())
    stage.workload.ledger.await_progress()
    return checks.LATE_SYNC_LOSS


def write_caching(stage: Stage) -> str:
    """After a crash, a broker with such a topic cannot claim to have all its records."""
    corelog(stage, f"topic alter {LEDGER} --config write.caching=true")
    stage.workload.await_progress()
    return checks.UNCLEAN_ELECTIONS


@powered("power-planted")
@pytest.mark.parametrize("plant", [late_syncs, write_caching])
def test_planted(plant: Callable[[Stage], str], stage: Stage) -> None:
    """A round must find the anomaly that `plant` returns."""
    expected = plant(stage)
    try:
        cut_power(stage)
    except checks.Anomaly as anomaly:
        if anomaly.after(stage.loss).name != expected:
            raise
        stage.note(f"as planted: {anomaly}")
        stage.close()
    else:
        raise AssertionError(f"the round has not found {expected}")
