"""Upgrades under the workload, from binaries that are built from earlier releases."""

import contextlib
import dataclasses
import functools
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from tests.clients.suite.report import Report

from . import CLIENTS, growing, registry
from .admin import require, until
from .checks import Fate
from .launch import ARRANGEMENTS
from .nodes import CorelogNode, Node, kill_together
from .operating import COMMAND_S, ask, command, corelog
from .queue_faults import QUEUE_SETTINGS, QueueStage
from .quorum import await_health
from .stage import Options, Stage

# The first release with queues and the registry; 0.2.0; and 0.1.0, which has no clusters.
QUEUES, RELEASE, SINGLE = "0dccbc55", "ce72bf86", "fc2dec7"
# 0.3.0, the first release with tiers, backups and mirrors.
TIERS = "b83c5c66"
RELEASE_LEVEL, NEWEST_LEVEL = 30, 33
RAISE = f"feature upgrade metadata.version={NEWEST_LEVEL}"
RAISE_GROUPS = "feature upgrade share.version=2 streams.version=1"
DENY_RANGE = "acl add --principal * --deny --host 192.0.2.0/24 --topic * --operation all"
# The workload compares the replicas of each topic from offset 0.
UNPRUNED = QUEUE_SETTINGS | {"share.coordinator.state.topic.prune.interval.ms": 24 * 3600 * 1000}


@functools.cache
def built(commit: str) -> Path:
    script = CLIENTS.parent.parent / "scripts/lib/build-commit"
    return Path(subprocess.check_output([script, commit], text=True).strip())


def restart(stage: Stage, node: Node, binary: Path, is_killed: bool = False) -> None:
    assert isinstance(node, CorelogNode)
    stage.note(f"{node} gets {binary}")
    if node.is_running:
        node.kill() if is_killed else node.stop()
    node.binary = binary
    node.start()
    stage.check()


@contextlib.contextmanager
def leading(stage: Stage, node: Node) -> Iterator[None]:
    """Makes this node the leader of the quorum and of all partitions, for a while."""
    others = ",".join(str(one.id) for one in stage.cluster.nodes if one is not node)
    corelog(stage, f"config set broker all drained.nodes={others}")
    until(lambda: require(stage.admin.active_controller() is node, f"{node} does not lead"))
    stage.workload.await_progress()
    if isinstance(stage, QueueStage):
        stage.queue.await_progress()
    yield
    corelog(stage, "config set broker all --unset drained.nodes")
    stage.check()


def expect_refusal(stage: Stage, words: str, reason: str) -> None:
    done = subprocess.run(command(stage, words), text=True, check=False, capture_output=True,
                          timeout=COMMAND_S)
    stage.note(f"corelog {words}: {done.stdout}{done.stderr}")
    assert done.returncode == 1 and reason in done.stderr, f"corelog {words}: {done}"


def expect_level(stage: Stage, level: int, supported: int) -> None:
    """Each broker has this metadata.version, and all brokers support up to `supported`."""
    for node in stage.cluster.brokers:
        features = ask(stage, "feature list", node)["features"]
        [found] = [one for one in features if one["name"] == "metadata.version"]
        assert (found["level"], found["max_supported"]) == (level, supported), f"{node}: {found}"


def roll(current: Path, stage: Stage) -> None:
    """Each binary leads the quorum and partitions while the other follows. One node rolls back."""
    (first, second, third), earlier = stage.cluster.nodes, stage.cluster.binary
    stage.cluster.binary = current
    restart(stage, first, current)
    with leading(stage, first):
        expect_refusal(stage, RAISE, "supports levels")
    change_feature(stage)
    restart(stage, first, earlier, is_killed=True)
    restart(stage, second, current, is_killed=True)
    restart(stage, third, current)
    with leading(stage, first):
        expect_refusal(stage, RAISE, "choose a supported level")
    with leading(stage, second):
        expect_refusal(stage, RAISE, f"{first.id} supports levels")
    expect_level(stage, RELEASE_LEVEL, RELEASE_LEVEL)
    first.stop()
    expect_refusal(stage, RAISE, f"{first.id} supports levels")
    expect_refusal(stage, RAISE_GROUPS, f"{first.id} supports levels")
    restart(stage, first, current)
    raise_level(stage)
    await_health(stage)


def roll_services(current: Path, stage: Stage) -> None:
    """Each binary leads the ledger, the share state and `_schemas` that the other has written."""
    cluster = registry.registries(stage)
    (first, second, third), earlier = cluster.nodes, cluster.binary
    cluster.binary = current

    def change_schemas(node: Node) -> None:
        cluster.register(node, "shared")
        for fate in (Fate.SOFT_DELETED, Fate.GONE):
            cluster.delete(node, cluster.register(node), fate)

    for node in cluster.nodes:
        change_schemas(node)
    for node, binary, is_killed in [(first, current, False), (first, earlier, True),
                                    (second, current, True), (third, current, False),
                                    (first, current, False)]:
        restart(stage, node, binary, is_killed)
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


def from_release(current: Path, stage: Stage, level: int = RELEASE_LEVEL) -> None:
    """The release's single node is upgraded, and grows to three."""
    cluster = stage.cluster
    for node in cluster.nodes:
        assert isinstance(node, CorelogNode)
        node.binary = cluster.binary = current
    cluster.broker(1).stop()
    cluster.broker(1).start()
    stage.workload.await_progress()
    growing.from_single_node(stage)
    expect_level(stage, level, NEWEST_LEVEL)


def read_only_registry(current: Path, stage: Stage) -> None:
    """An upgraded node's registry refuses changes while a node of the release leads its topic."""
    upgraded, earlier, _ = stage.cluster.nodes
    registry.enable(upgraded)
    restart(stage, upgraded, current)
    registry.expect_read_only(stage, upgraded, earlier)


# The release, the test's name and body, and the arguments of its stage.
TESTS: list[tuple[str, str, Callable[[Path, Stage], None], dict[str, Any]]] = [
    (TIERS, "rolling", roll_services, {"make": registry.Registries, "settings": UNPRUNED}),
    (TIERS, "single-node", functools.partial(from_release, level=NEWEST_LEVEL),
     {"make": growing.SingleNode}),
    (QUEUES, "rolling", roll_services, {"make": registry.Registries, "settings": UNPRUNED}),
    (QUEUES, "single-node", functools.partial(from_release, level=NEWEST_LEVEL),
     {"make": growing.SingleNode}),
    (RELEASE, "rolling", roll, {"security": "SASL_SSL"}),
    (RELEASE, "registry", read_only_registry, {"is_loaded": False}),
    (RELEASE, "single-node", from_release, {"make": growing.SingleNode}),
    (SINGLE, "single-node", from_release, {"make": growing.SingleNode}),
]


def install(only: str) -> None:
    for commit, name, *_ in TESTS:
        if Report(only).wants(f"upgrade/{commit}/{name}"):
            built(commit)


def run(report: Report, options: Options) -> None:
    for commit, name, body, arguments in TESTS:
        if report.wants(f"upgrade/{commit}/{name}"):
            earlier = dataclasses.replace(options, binary=built(commit))
            kind = QueueStage if body is roll_services else Stage
            with kind(report, earlier, f"upgrade/{commit}", is_isolated=False, **arguments,
                      **ARRANGEMENTS["combined"]) as stage:
                stage.test(name, functools.partial(body, options.binary.resolve()))
