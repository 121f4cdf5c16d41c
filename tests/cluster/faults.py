"""Each fault of each node, under the workload. A fault ends with all nodes running."""

import contextlib
import functools
import signal
import time
from collections.abc import Callable, Iterable

from protocol import Unsupported

from .launch import LAG_S, SESSION_S
from .machine import CLIENT_HOST, Disk, Link
from .nodes import Controller, CorelogBroker, Node
from .stage import Stage

LONG_PAUSE_S = 20
# Long enough for a session to expire and for an ISR to shrink.
OUTAGE_S = max(SESSION_S, LAG_S * 1.5) + 1

TARGETS: dict[str, Callable[[Stage], Node]] = {
    "leader": lambda stage: stage.cluster.broker(1),
    "follower": lambda stage: stage.cluster.broker(2),
    "coordinator": lambda stage: stage.cluster.broker(3),
    "controller": lambda stage: stage.admin.active_controller(),
}


def serve_without(stage: Stage, node: Node) -> None:
    """All clients must make progress while the node is down."""
    if isinstance(node, Controller):
        if len(stage.cluster.controllers) > 1:
            stage.admin.active_controller()
        else:
            time.sleep(OUTAGE_S)
    else:
        stage.admin.await_partitions("ledger", lambda one: node.id not in one.isr)
    stage.workload.await_progress()
    stage.note(f"all clients make progress without {node}")


def restart(stage: Stage, node: Node) -> None:
    """Either before the others notice, or after they have taken over."""
    if stage.chance.random() < 0.6:
        serve_without(stage, node)
    stage.note(f"starting {node}")
    node.start()


def kill(stage: Stage, node: Node) -> None:
    node.kill()
    restart(stage, node)


def stop(stage: Stage, node: Node) -> None:
    node.stop()
    restart(stage, node)


def wipe(stage: Stage, node: Node) -> None:
    node.kill()
    stage.cluster.replace_disk(node)
    if isinstance(node, Controller):
        # Apache's controller exits if it starts empty while the others still name it their leader.
        serve_without(stage, node)
    restart(stage, node)


def pause(stage: Stage, node: Node) -> None:
    # Its clock has moved on, so it cannot tell the pause from a hung disk or shard.
    stage.expect_errors(node, r"asks to be fenced.*disk\.hang\.timeout\.ms")
    node.send(signal.SIGSTOP)
    end = time.monotonic() + (LONG_PAUSE_S if stage.options.is_long else OUTAGE_S)
    stage.workload.ledger.await_progress()
    stage.note("the ledger makes progress")
    time.sleep(max(0, end - time.monotonic()))
    node.send(signal.SIGCONT)


def full(stage: Stage, node: Node) -> None:
    """Corelog must keep running. Apache Kafka exits, and is started again."""
    if not isinstance(node.disk, Disk):
        raise node.disk
    stage.expect_errors(node, "disk is full", "no disk space")
    node.disk.keep_full(OUTAGE_S)
    stage.workload.ledger.await_progress()
    stage.note("the ledger makes progress")
    node.disk.free()
    if not isinstance(node, CorelogBroker):
        # A broker that has lost its only directory may take a while to exit.
        with contextlib.suppress(AssertionError):
            node.kill()
        node.start()


def partition(stage: Stage, node: Node) -> None:
    """Clients still reach the node, unless it is cut off from everything."""
    if not isinstance(node.link, Link):
        raise node.link
    cluster = stage.cluster
    brokers, controllers = hosts(cluster.brokers, node), hosts(cluster.controllers, node)
    cuts = {
        "all servers": brokers + controllers, "everything": [*brokers, *controllers, CLIENT_HOST],
        "the brokers": brokers, "the controllers": controllers}
    name = stage.chance.choice([name for name, cut in cuts.items() if cut])
    node.link.cut(cuts[name])
    stage.note(f"{node} is cut off from {name}")
    time.sleep(OUTAGE_S)
    # A leader that reaches only the controllers keeps its partitions, below their minimum ISR.
    if (name, node.id) != ("the brokers", 1):
        stage.workload.ledger.await_progress()
        stage.note("the ledger makes progress")
    node.link.heal()


def hosts(nodes: Iterable[Node], but: Node) -> list[str]:
    return [node.host for node in nodes if node is not but]


FAULTS: dict[str, Callable[[Stage, Node], None]] = {
    "kill": kill, "stop": stop, "pause": pause, "wipe": wipe, "full": full, "partition": partition}


def inflict(fault: str, target: str, stage: Stage) -> None:
    if (fault, target) == ("wipe", "controller") and len(stage.cluster.controllers) < 3:
        raise Unsupported("a controller's wiped disk needs --controllers 3")
    time.sleep(stage.chance.random())
    node = TARGETS[target](stage)
    stage.note(f"{fault}: {node}")
    stage.workload.reader.may_read_stale = fault in ("pause", "partition")
    FAULTS[fault](stage, node)


def run(stage: Stage, pairs: Iterable[tuple[str, str]]) -> None:
    for fault, target in pairs:
        stage.test(f"{fault}/{target}", functools.partial(inflict, fault, target))
