"""Upgrades under the workload, from binaries that are built from earlier releases."""

from pathlib import Path
from typing import Any

import pytest

from . import growing, registry
from .checks import Fate
from .commands import ask, await_health, corelog, expect_refusal
from .launch import ARRANGEMENTS
from .nodes import CorelogNode, Node, kill_together
from .plans import Plan, on
from .queue_stage import QueueStage
from .stage import Stage
from .upgrading import QUEUES, RELEASE, SINGLE, TIERS, UNPRUNED, leading, restart

RELEASE_LEVEL, NEWEST_LEVEL = 30, 33
RAISE = f"feature upgrade metadata.version={NEWEST_LEVEL}"
RAISE_GROUPS = "feature upgrade share.version=2 streams.version=1"
DENY_RANGE = "acl add --principal * --deny --host 192.0.2.0/24 --topic * --operation all"


def from_commits(name: str, *commits: str, kind: type[Stage] = Stage,
                 **arguments: Any) -> pytest.MarkDecorator:
    arguments |= ARRANGEMENTS["combined"] | {"is_isolated": False}
    return on(*(Plan(f"{commit}-{name}", arguments, kind, release=commit) for commit in commits))


def expect_level(stage: Stage, level: int, supported: int) -> None:
    """Each broker has this metadata.version, and all brokers support up to `supported`."""
    for node in stage.cluster.brokers:
        features = ask(stage, "feature list", node)["features"]
        [found] = [one for one in features if one["name"] == "metadata.version"]
        assert (found["level"], found["max_supported"]) == (level, supported), f"{node}: {found}"


@from_commits("rolling", RELEASE, security="SASL_SSL")
def test_rolling(binary: Path, stage: Stage) -> None:
    """Each binary leads the quorum and partitions while the other follows. One node rolls back."""
    (first, second, third), earlier = stage.cluster.nodes, stage.cluster.binary
    stage.cluster.binary = binary
    restart(stage, first, binary)
    with leading(stage, first):
        expect_refusal(stage, RAISE, "supports levels")
    change_feature(stage)
    restart(stage, first, earlier, is_killed=True)
    restart(stage, second, binary, is_killed=True)
    restart(stage, third, binary)
    with leading(stage, first):
        expect_refusal(stage, RAISE, "choose a supported level")
    with leading(stage, second):
        expect_refusal(stage, RAISE, f"{first.id} supports levels")
    expect_level(stage, RELEASE_LEVEL, RELEASE_LEVEL)
    first.stop()
    expect_refusal(stage, RAISE, f"{first.id} supports levels")
    expect_refusal(stage, RAISE_GROUPS, f"{first.id} supports levels")
    restart(stage, first, binary)
    raise_level(stage)
    await_health(stage)


@from_commits("rolling", TIERS, QUEUES, kind=QueueStage, make=registry.Registries,
              settings=UNPRUNED)
def test_rolling_with_services(binary: Path, stage: Stage) -> None:
    """Each binary leads the ledger, the share state and `_schemas` that the other has written."""
    cluster = registry.registries(stage)
    (first, second, third), earlier = cluster.nodes, cluster.binary
    cluster.binary = binary

    def change_schemas(node: Node) -> None:
        cluster.register(node, "shared")
        for fate in (Fate.SOFT_DELETED, Fate.GONE):
            cluster.delete(node, cluster.register(node), fate)

    for node in cluster.nodes:
        change_schemas(node)
    for node, build, is_killed in [(first, binary, False), (first, earlier, True),
                                   (second, binary, True), (third, binary, False),
                                   (first, binary, False)]:
        restart(stage, node, build, is_killed)
        with leading(stage, node):
            change_schemas(node)
        cluster.check()
    expect_level(stage, NEWEST_LEVEL, NEWEST_LEVEL)
    await_health(stage)


def raise_level(stage: Stage) -> None:
    """Only the operator's command raises metadata.version, and nothing lowers it."""
    corelog(stage, f"{RAISE} --dry-run")
    expect_level(stage, RELEASE_LEVEL, NEWEST_LEVEL)
    expect_refusal(stage, DENY_RANGE, "UNSUPPORTED_VERSION")
    corelog(stage, RAISE)
    corelog(stage, RAISE_GROUPS)
    corelog(stage, DENY_RANGE)
    expect_refusal(stage, f"feature downgrade metadata.version={RELEASE_LEVEL}", "could be lost")
    stage.check()
    expect_level(stage, NEWEST_LEVEL, NEWEST_LEVEL)
    kill_together(stage.cluster.nodes)
    for node in stage.cluster.nodes:
        node.launch()
    for node in stage.cluster.nodes:
        node.await_ready()
    stage.check()
    expect_level(stage, NEWEST_LEVEL, NEWEST_LEVEL)


def change_feature(stage: Stage) -> None:
    """A level rises only when every voter has said that it supports it."""
    leader, feature = stage.admin.active_controller(), "eligible.leader.replicas.version"
    absent = next(node for node in stage.cluster.controllers if node is not leader)
    absent.stop()
    corelog(stage, f"feature downgrade {feature}=0")
    expect_refusal(stage, f"feature upgrade {feature}=1", f"controller {absent.id} does not report")
    absent.start()
    stage.check()
    corelog(stage, f"feature upgrade {feature}=1")
    stage.check()


@from_commits("single-node", TIERS, QUEUES, RELEASE, SINGLE, make=growing.SingleNode)
def test_single_node(binary: Path, stage: Stage) -> None:
    """The release's single node is upgraded, and grows to three."""
    cluster = stage.cluster
    level = RELEASE_LEVEL if stage.name.startswith((RELEASE, SINGLE)) else NEWEST_LEVEL
    for node in cluster.nodes:
        assert isinstance(node, CorelogNode)
        node.binary = cluster.binary = binary
    cluster.broker(1).stop()
    cluster.broker(1).start()
    stage.workload.await_progress()
    growing.from_single_node(stage)
    expect_level(stage, level, NEWEST_LEVEL)


@from_commits("registry", RELEASE, is_loaded=False)
def test_read_only_registry(binary: Path, stage: Stage) -> None:
    """An upgraded node's registry refuses changes while a node of the release leads its topic."""
    upgraded, earlier, _ = stage.cluster.nodes
    registry.enable(upgraded)
    restart(stage, upgraded, binary)
    registry.expect_read_only(stage, upgraded, earlier)
