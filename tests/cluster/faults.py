"""Each fault of each node, under the workload. A fault ends with all nodes running."""

import contextlib
import functools
import itertools
import signal
import time
from collections.abc import Callable, Iterable

from tests.clients.python.protocol import Unsupported

from . import checks, voters
from .admin import require, until
from .launch import APACHE, ARRANGEMENTS, LAG_S, SESSION_S
from .machine import ALL, CLIENT_HOST, Disk, Link
from .nodes import ApacheController, CorelogBroker, CorelogNode, Node, kill_together
from .stage import Stage
from .watch import NO_BROKER

LARGE = "meta length > 1000"
LONG_PAUSE_S = 20
# Long enough for a session to expire and for an ISR to shrink.
OUTAGE_S = max(SESSION_S, LAG_S * 1.5) + 1

TARGETS: dict[str, Callable[[Stage], Node]] = {
    "leader": lambda stage: stage.cluster.broker(1),
    "follower": lambda stage: stage.cluster.broker(2),
    "coordinator": lambda stage: stage.cluster.broker(3),
    "controller": lambda stage: stage.admin.active_controller(),
    "standby": voters.standby,
}


def serve_without(stage: Stage, node: Node) -> None:
    """All clients must make progress while the node is down."""
    if node in stage.cluster.controllers:
        if len(stage.cluster.controllers) > 1:
            stage.admin.active_controller()
        else:
            time.sleep(OUTAGE_S)
    if node in stage.cluster.brokers:
        stage.admin.await_partitions("ledger", lambda one: node.id not in one.isr)
    stage.workload.await_progress()
    stage.note(f"all clients make progress without {node}")


def await_writes(stage: Stage) -> None:
    """The clients that need no coordinator must make progress while a node does not respond."""
    for client in filter(None, (stage.workload.ledger, stage.workload.changes)):
        client.await_progress()
        stage.note(f"{client.name} makes progress")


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
    former = stage.admin.identities().get(node.id)
    node.kill()
    stage.cluster.replace_disk(node)
    if isinstance(node, ApacheController):
        # Apache's controller exits if it starts empty while the others still name it their leader.
        serve_without(stage, node)
    restart(stage, node)
    if former is not None and isinstance(node, CorelogNode):
        voters.rejoin(stage, node, former)


def damage(stage: Stage, node: Node) -> None:
    """The node must notice, and rejoin. Only an unfinished file is merely removed."""
    stage.loss, former = checks.MINORITY_DAMAGE_LOSS, stage.admin.identities()[node.id]
    stage.chance.choice((node.kill, node.stop))()
    path, position = voters.damage_byte(node, stage.chance)
    damaged = path.read_bytes()
    stage.note(f"damaged byte {position} of {path.name}")
    stage.expect_errors(node, voters.DAMAGE)
    restart(stage, node)
    if voters.is_replaced(stage, node):
        voters.rejoin(stage, node, former)
    else:
        is_kept = path.exists() and path.read_bytes()[position] == damaged[position]
        assert not is_kept, f"{node} votes with damage in byte {position} of {path}"


def kill_all(stage: Stage, _: Node) -> None:
    """All controllers, for a moment or for longer than a session."""
    with voters.recovering_cleanly(stage):
        kill_together(stage.cluster.controllers)
        time.sleep(stage.chance.choice((0, OUTAGE_S)))
        stage.cluster.start_all(stage.cluster.controllers)
        stage.workload.check_metadata()


def pause(stage: Stage, node: Node) -> None:
    # Its clock has moved on, so it cannot tell the pause from a hung disk or shard.
    stage.expect_errors(node, r"asks to be fenced.*disk\.hang\.timeout\.ms")
    node.send(signal.SIGSTOP)
    end = time.monotonic() + (LONG_PAUSE_S if stage.options.is_long else OUTAGE_S)
    await_writes(stage)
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
    if not isinstance(node, CorelogNode):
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
    cuts = {"all servers": hosts(cluster.nodes, node),
            "everything": [*hosts(cluster.nodes, node), CLIENT_HOST]}
    if not cluster.is_combined:
        cuts |= {"the brokers": brokers, "the controllers": controllers}
    name = stage.chance.choice([name for name, cut in cuts.items() if cut])
    node.link.cut(cuts[name])
    stage.note(f"{node} is cut off from {name}")
    time.sleep(OUTAGE_S)
    if name != "the brokers":
        await_writes(stage)
    # A leader that reaches only Apache's controllers keeps its partitions, below their minimum ISR.
    elif node.id != 1:
        stage.workload.ledger.await_progress()
        stage.note("the ledger makes progress")
    node.link.heal()


def one_way(stage: Stage, node: Node, is_deaf: bool, packet_cut_probability: float = 0.5) -> None:
    """In one direction, the node loses either all packets or all connections of other servers."""
    if not isinstance(node.link, Link):
        raise node.link
    others = hosts(stage.cluster.nodes, node)
    of_packets = stage.chance.random() < packet_cut_probability
    if of_packets:
        node.link.cut(others, *((ALL, None) if is_deaf else (None, ALL)))
    else:
        ports = f"{'' if is_deaf else '!= '}{{ {node.port}, {node.controller_port} }}"
        node.link.cut(others, f"tcp dport {ports}", f"tcp sport {ports}")
    stage.note(f"{node} loses its {'incoming' if is_deaf else 'outgoing'} "
               f"{'packets' if of_packets else 'connections'}")
    time.sleep(OUTAGE_S)
    # A broker that can connect to all others keeps its session.
    if of_packets or not is_deaf or node not in stage.cluster.brokers:
        await_writes(stage)
    if is_deaf and node not in stage.cluster.brokers:
        until(lambda: require(stage.admin.active_controller() is not node,
                              f"{node} leads the quorum, although no broker reaches it"))
    node.link.heal()


def hosts(nodes: Iterable[Node], but: Node) -> list[str]:
    return [node.host for node in nodes if node is not but]


def link(node: Node) -> Link:
    if not isinstance(node.link, Link):
        raise node.link
    return node.link


def small_mtu(nodes: list[Node], node: Node) -> list[Link]:
    """Large packets of the quorum and of the metadata are dropped too."""
    for one in nodes:
        link(one).cut(hosts(nodes, node) if one is node else [node.host], LARGE, None)
    return [link(one) for one in nodes]


def drop_large_packets(stage: Stage, node: Node) -> None:
    """The ledger must go on while the fault lasts."""
    links = small_mtu(stage.cluster.brokers, node)
    for _ in range(3):
        time.sleep(OUTAGE_S)
        stage.workload.ledger.await_progress()
    for one in links:
        one.heal()


FAULTS: dict[str, Callable[[Stage, Node], None]] = {
    "kill": kill, "stop": stop, "pause": pause, "wipe": wipe, "full": full, "partition": partition,
    "deaf": functools.partial(one_way, is_deaf=True),
    "unreachable": functools.partial(one_way, is_deaf=True, packet_cut_probability=0),
    "mute": functools.partial(one_way, is_deaf=False),
    "small-mtu": drop_large_packets, "damage": damage, "kill-all": kill_all}
# The findings that name a node which is down or cut off, as opposed to the effects on partitions.
ABSENT = frozenset({
    "broker_fenced", "broker_unreachable", "broker_cut_off", "link_broken", "directory_failed",
    "voter_silent", "voter_lagging", "voter_wiped", "no_majority", "no_controller", NO_BROKER})
EVERYWHERE = list(itertools.product(
    ("kill", "stop", "pause", "wipe", "full", "partition"),
    ("leader", "follower", "coordinator", "controller")))
OF_OWN_CONTROLLERS = [
    *itertools.product(("deaf", "mute", "damage"), ("controller", "standby")),
    ("wipe", "standby"), ("kill-all", "controller"), ("unreachable", "controller")]


def applicable(arrangement: str) -> list[tuple[str, str]]:
    """Each fault with each of its targets."""
    is_apache = ARRANGEMENTS[arrangement].get("controller_kind", APACHE) == APACHE
    if arrangement == "combined":
        return EVERYWHERE + OF_OWN_CONTROLLERS + [("small-mtu", "controller"),
                                                  ("small-mtu", "standby")]
    return EVERYWHERE if is_apache else EVERYWHERE + OF_OWN_CONTROLLERS


def inflict(fault: str, target: str, stage: Stage) -> None:
    if (fault, target) == ("wipe", "controller") and len(stage.cluster.controllers) < 3:
        raise Unsupported("a controller's wiped disk needs three controllers")
    time.sleep(stage.chance.random())
    node = TARGETS[target](stage)
    stage.note(f"{fault}: {node}")
    assert stage.workload.reader is not None
    stage.workload.reader.may_read_stale = fault in (
        "pause", "partition", "deaf", "unreachable", "mute", "small-mtu")
    is_full = fault == "full" and isinstance(node, CorelogBroker)
    stage.watch.causes = frozenset({"disk_full"}) if is_full else ABSENT
    FAULTS[fault](stage, node)


def blocked_port(nodes: list[Node], node: Node) -> list[Link]:
    link(node).cut(hosts(nodes, node), f"tcp dport {node.port}", None)
    return [link(node)]
