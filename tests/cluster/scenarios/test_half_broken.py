"""Links between brokers that break in part, while clients and heartbeats reach every node."""

import contextlib
import functools
import time
from collections.abc import Callable

from tests.clients.suite.report import Report, say

from .admin import NotYet, connect, partitions, require, until
from .client import SPREAD_REPLICAS
from .faults import LARGE, hosts, link, small_mtu
from .launch import ARRANGEMENTS
from .machine import Link
from .nodes import Node
from .quorum import UNHEALTHY, await_health, status
from .scenarios import produce
from .stage import Options, Stage

TOPIC = "linked"
RECORD_BYTES = 4000
# No leader shrinks an ISR by itself within a test, and preferred elections are frequent.
SETTINGS = {"replica.lag.time.max.ms": 120_000, "leader.imbalance.check.interval.seconds": 1}
# A leader is alone in its ISR before its links are reported.
EARLY_SHRINK = {"replica.lag.time.max.ms": 1500}
# Longer than a link's probation and the next preferred election.
WATCH_S = 15
# Breaks links around a node, and returns the links to heal.
Fault = Callable[[list[Node], Node], list[Link]]


def blocked_port(nodes: list[Node], node: Node) -> list[Link]:
    link(node).cut(hosts(nodes, node), f"tcp dport {node.port}", None)
    return [link(node)]


def large_packets(nodes: list[Node], node: Node) -> list[Link]:
    """The receivers drop them, as a path with a small MTU does: the sender sees no error."""
    ports = ", ".join(str(one.controller_port) for one in nodes)
    match = f"tcp sport != {{ {ports} }} tcp dport != {{ {ports} }} meta length > 1200"
    for one in nodes:
        link(one).cut(hosts(nodes, node) if one is node else [node.host], match, None)
    return [link(one) for one in nodes]


def one_by_one(stage: Stage, nodes: list[Node], node: Node) -> list[Link]:
    """The node's first follower has left the ISR when the second reports, as on a busy machine."""
    def await_removal(follower: Node, leader: Node) -> None:
        with contextlib.suppress(NotYet):
            write_each(stage)
        led, = (one for one in partitions(leader, TOPIC) if one.replicas[0] == leader.id)
        require(follower.id not in led.isr, led.describe())

    first, second = (one for one in nodes if one is not node)
    for follower, leader in (first, node), (node, second):
        link(follower).cut([leader.host], f"tcp sport {leader.port} {LARGE}", None)
        until(functools.partial(await_removal, follower, leader))
    link(second).cut([node.host], f"tcp sport {node.port} {LARGE}", None)
    return [link(one) for one in nodes]


def ring(nodes: list[Node], _: Node) -> list[Link]:
    for index, node in enumerate(nodes):
        link(node).cut([nodes[index - 1].host], f"tcp dport {node.port}", None)
    return [link(one) for one in nodes]


def write_each(stage: Stage) -> list[int]:
    """Writes to all partitions with acks=all, also after a failure, and returns their leaders."""
    found, written = partitions(stage.admin.any_broker(), TOPIC), 0
    for one in found:
        require(one.leader >= 0, one.describe())
        leader = stage.cluster.broker(one.leader)
        with contextlib.suppress(NotYet), connect(leader, seconds=0.5) as connection:
            response = produce(leader, TOPIC, RECORD_BYTES, connection, one.index)
            written += response.responses[0].partition_responses[0].error_code == 0
    require(written == len(found), "; ".join(one.describe() for one in found))
    return [one.leader for one in found]


def survive(fault: Fault, node_id: int, stage: Stage) -> None:
    stage.admin.create(TOPIC, SPREAD_REPLICAS, min_insync_replicas=2)
    write = functools.partial(write_each, stage)
    until(write)
    links, started = fault(stage.cluster.brokers, stage.cluster.broker(node_id)), time.monotonic()
    leaders = until(write)
    say(f"writes continue after {time.monotonic() - started:.1f} s, with the leaders {leaders}")
    assert fault is ring or node_id not in leaders, leaders
    stage.admin.await_partitions(TOPIC, lambda one: one.leader == leaders[one.index])
    for _ in range(WATCH_S):
        time.sleep(1)
        assert until(write) == leaders, "a leadership has moved again"
    done = status(stage)
    assert done.returncode == UNHEALTHY and "cannot fetch from" in done.stdout, done
    for one in links:
        one.heal()
    stage.admin.await_partitions(TOPIC, lambda one: one.leader == one.replicas[0])
    await_health(stage)


def survive_one_by_one(stage: Stage) -> None:
    survive(functools.partial(one_by_one, stage), 1, stage)


def survive_small_mtu(leads_quorum: bool, stage: Stage) -> None:
    # With so many partitions, the controller's decision does not fit a small packet.
    stage.admin.create("wide", SPREAD_REPLICAS * 20, min_insync_replicas=2)
    stage.admin.settle()
    active = stage.admin.active_controller()
    node = next(one for one in stage.cluster.brokers if (one is active) == leads_quorum)
    survive(small_mtu, node.id, stage)


def run(report: Report, options: Options) -> None:
    with Stage(report, options, "combined/half-broken", is_loaded=False, settings=SETTINGS,
               **ARRANGEMENTS["combined"]) as stage:
        for node_id, fault in enumerate((blocked_port, large_packets, ring), 1):
            stage.test(fault.__name__.replace("_", "-"), functools.partial(survive, fault, node_id))
    # Each has a new cluster, since every relapse doubles the probation of a link.
    for name, test, settings in (
        ("one-by-one", survive_one_by_one, SETTINGS),
        ("early-shrink", functools.partial(survive, large_packets, 1), SETTINGS | EARLY_SHRINK),
        ("mtu-of-standby", functools.partial(survive_small_mtu, False), SETTINGS),
        ("mtu-of-controller", functools.partial(survive_small_mtu, True), SETTINGS),
    ):
        with Stage(report, options, "combined/half-broken", is_loaded=False, settings=settings,
                   **ARRANGEMENTS["combined"]) as stage:
            stage.test(name, test)
