"""Links between brokers that break in part, while clients and heartbeats reach every node."""

import contextlib
import functools
import time
from collections.abc import Callable, Mapping

import pytest

from tests.clients.suite.report import say

from ..admin import NotYet, connect, partitions, require, until
from ..client import SPREAD_REPLICAS
from ..commands import UNHEALTHY, await_health, status
from ..faults import LARGE, blocked_port, hosts, link, small_mtu
from ..machine import Link
from ..nodes import Node
from ..plans import staged
from ..records import produce
from ..stage import Stage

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

def linked(name: str, settings: Mapping[str, int] = SETTINGS) -> pytest.MarkDecorator:
    """Later tests have new clusters, since every relapse doubles the probation of a link."""
    return staged(name, "combined", is_loaded=False, settings=settings)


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


def survive_small_mtu(leads_quorum: bool, stage: Stage) -> None:
    # With so many partitions, the controller's decision does not fit a small packet.
    stage.admin.create("wide", SPREAD_REPLICAS * 20, min_insync_replicas=2)
    stage.admin.settle()
    active = stage.admin.active_controller()
    node = next(one for one in stage.cluster.brokers if (one is active) == leads_quorum)
    survive(small_mtu, node.id, stage)


@linked("half-broken")
def test_blocked_port(stage: Stage) -> None:
    survive(blocked_port, 1, stage)


@linked("half-broken")
def test_large_packets(stage: Stage) -> None:
    survive(large_packets, 2, stage)


@linked("half-broken")
def test_ring(stage: Stage) -> None:
    survive(ring, 3, stage)


@linked("one-by-one")
def test_one_by_one(stage: Stage) -> None:
    survive(functools.partial(one_by_one, stage), 1, stage)


@linked("early-shrink", SETTINGS | EARLY_SHRINK)
def test_early_shrink(stage: Stage) -> None:
    survive(large_packets, 1, stage)


@linked("mtu-of-standby")
def test_mtu_of_standby(stage: Stage) -> None:
    survive_small_mtu(False, stage)


@linked("mtu-of-controller")
def test_mtu_of_controller(stage: Stage) -> None:
    survive_small_mtu(True, stage)
