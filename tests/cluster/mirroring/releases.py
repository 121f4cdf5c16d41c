"""A node of a release without mirroring would accept writes to a mirrored topic."""

from .. import upgrading
from ..admin import partitions, require, until
from ..client import LEDGER, SPREAD_REPLICAS
from ..commands import ask, corelog
from ..nodes import CorelogNode, Node
from .applications import Writer
from .mirror import Mirror

EARLIER = upgrading.QUEUES


def expect_refusal(mirror: Mirror, through: Node, reason: str) -> None:
    done = mirror.run("create", mirror.source_flags(), through)
    assert done.returncode == 1 and reason in done.stderr, f"through {through}: {done.stderr}"
    assert all(one.topic != LEDGER for one in partitions(through)), f"{LEDGER} was created"


def run(mirror: Mirror) -> None:
    stage = mirror.target
    current, _, old = stage.cluster.nodes
    assert isinstance(old, CorelogNode)
    mirror.source.admin.create(LEDGER, SPREAD_REPLICAS)
    Writer(mirror.source).write(LEDGER, "first")
    upgrading.restart(stage, old, upgrading.built(EARLIER))
    expect_refusal(mirror, old, "an older Corelog")
    expect_refusal(mirror, current, f"broker {old.id} supports levels")
    old.stop()
    expect_refusal(mirror, current, f"broker {old.id} supports levels")
    upgrading.restart(stage, old, stage.cluster.binary)
    assert not ask(stage, "mirror status")["mirrors"], "a refused mirror is stored"
    mirror.create()
    mirror.await_copy([LEDGER])
    # Nor can a node roll back while a topic is mirrored.
    old.stop()
    stage.admin.active_controller()
    for node in stage.cluster.nodes:
        stage.expect_errors(node, "regist", "corelog.version")
    old.binary = upgrading.built(EARLIER)
    old.launch()
    until(lambda: require("corelog.version" in old.output(), "the node names no level"))
    assert not old.is_ready(), f"{old} serves a mirrored topic"
    old.process.kill()
    old.await_exit()
    assert mirror.promote() == [LEDGER]
    corelog(stage, "feature downgrade corelog.version=0")
    upgrading.restart(stage, old, old.binary)
    mirror.compare([LEDGER])


def run_with_standby(mirror: Mirror) -> None:
    """As the leader, a controller of such a release could seal no topic."""
    stage = mirror.target
    mirror.source.admin.create(LEDGER, SPREAD_REPLICAS)
    Writer(mirror.source).write(LEDGER, "first")
    leader = stage.admin.active_controller()
    old = next(node for node in stage.cluster.controllers if node is not leader)
    broker = stage.cluster.brokers[0]
    upgrading.restart(stage, old, upgrading.built(EARLIER))
    expect_refusal(mirror, broker, f"controller {old.id} supports levels")
    upgrading.restart(stage, old, stage.cluster.binary)
    mirror.create()
    mirror.await_copy([LEDGER])
    assert mirror.promote() == [LEDGER]
