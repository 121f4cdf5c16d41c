"""Upgrades under the workload, from binaries that are built from earlier commits."""

import dataclasses
import functools
import subprocess
from pathlib import Path

from report import Report

from . import CLIENTS, growing
from .admin import ask, require, until
from .launch import ARRANGEMENTS
from .nodes import CorelogNode, Node
from .operating import corelog
from .quorum import await_health
from .stage import Options, Stage

RELEASE = "fc2dec7"
# No release has clusters yet. The first that does takes this commit's place.
CLUSTERED = "7fd422d"
UPGRADE, DOWNGRADE = 1, 2


@functools.cache
def built(commit: str) -> Path:
    script = CLIENTS.parent.parent / "scripts/lib/build-commit"
    return Path(subprocess.check_output([script, commit], text=True).strip())


def restart(stage: Stage, node: Node, binary: Path, is_killed: bool = False) -> None:
    assert isinstance(node, CorelogNode)
    stage.note(f"{node} gets {binary}")
    node.kill() if is_killed else node.stop()
    node.binary = binary
    node.start()
    stage.check()


def lead(stage: Stage, node: Node) -> None:
    """Makes this node the leader of the quorum and of all partitions, for a while."""
    others = ",".join(str(one.id) for one in stage.cluster.nodes if one is not node)
    corelog(stage, f"config set broker all drained.nodes={others}")
    until(lambda: require(stage.admin.active_controller() is node, f"{node} does not lead"))
    stage.workload.await_progress()
    corelog(stage, "config set broker all --unset drained.nodes")
    stage.check()


def roll(current: Path, stage: Stage) -> None:
    """Each binary leads the quorum and partitions while the other follows. One node rolls back."""
    (first, second, third), earlier = stage.cluster.nodes, stage.cluster.binary
    restart(stage, first, current)
    lead(stage, first)
    change_feature(stage)
    restart(stage, first, earlier, is_killed=True)
    restart(stage, second, current, is_killed=True)
    restart(stage, third, current)
    lead(stage, first)
    restart(stage, first, current)
    await_health(stage)


def change_feature(stage: Stage) -> None:
    """A level rises only when every voter has said that it supports it."""
    leader = stage.admin.active_controller()
    absent = next(node for node in stage.cluster.controllers if node is not leader)

    def update(level: int, kind: int) -> str:
        updates = [{"feature": "eligible.leader.replicas.version", "max_version_level": level,
                    "upgrade_type": kind}]
        response = ask(leader, "UpdateFeatures", 2, timeout_ms=8000, feature_updates=updates)
        return str(response.error_message) if response.error_code else ""

    absent.stop()
    assert not (refusal := update(0, DOWNGRADE)), refusal
    assert f"controller {absent.id} does not report" in (refusal := update(1, UPGRADE)), refusal
    absent.start()
    until(lambda: require(not (why := update(1, UPGRADE)), why))
    stage.check()


def from_release(current: Path, stage: Stage) -> None:
    """The release's single node is upgraded, and grows to three."""
    cluster = stage.cluster
    for node in cluster.nodes:
        assert isinstance(node, CorelogNode)
        node.binary = cluster.binary = current
    cluster.broker(1).stop()
    cluster.broker(1).start()
    stage.workload.await_progress()
    growing.from_single_node(stage)


def install() -> None:
    for commit in (CLUSTERED, RELEASE):
        built(commit)


def run(report: Report, options: Options) -> None:
    current, combined = options.binary.resolve(), ARRANGEMENTS["combined"]
    earlier = dataclasses.replace(options, binary=built(CLUSTERED))
    with Stage(report, earlier, f"upgrade/{CLUSTERED}", is_isolated=False, security="SASL_SSL",
               **combined) as stage:
        stage.test("rolling", functools.partial(roll, current))
    earlier = dataclasses.replace(options, binary=built(RELEASE))
    with Stage(report, earlier, f"upgrade/{RELEASE}", make=growing.SingleNode, is_isolated=False,
               **combined) as stage:
        stage.test("single-node", functools.partial(from_release, current))
