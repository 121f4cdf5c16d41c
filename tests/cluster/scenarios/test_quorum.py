"""Scenarios of Corelog's own controllers: Kafka's tools, a lost majority, and leaderships."""

import json
import re
from collections.abc import Callable
from typing import Any

from confluent_kafka import KafkaError

from ..admin import PATIENCE_S, ask, partitions, require, until
from ..client import LEDGER
from ..commands import (
    CLUSTER,
    FEATURES,
    LEADER_ELECTION,
    REASSIGN,
    UNHEALTHY,
    await_health,
    corelog,
    status,
    tool,
)
from ..faults import OUTAGE_S, serve_without
from ..launch import COMBINED, CORELOGS
from ..metadata import MetadataLog
from ..nodes import NEWEST_KAFKA, Node, kill_together
from ..plans import staged
from ..records import expect_numbers, send, send_all
from ..stage import Stage

ARRANGED = ("combined", "java-under-corelog")
QUORUM = "org.apache.kafka.tools.MetadataQuorumCommand"

LOADED = staged("quorum", *ARRANGED, is_isolated=False)
TOOLS = staged("tools", *ARRANGED, is_loaded=False, is_isolated=False, kafka=NEWEST_KAFKA)


def controller_tool(stage: Stage, main: str, *arguments: str) -> str:
    addresses = ",".join(node.controller_address for node in stage.cluster.voters)
    return stage.cluster.tool(main, "--bootstrap-controller", addresses, *arguments)


# Kafka's tools reach the active controller through a broker, or directly.
ROUTES = (tool, controller_tool)


def described_voters(stage: Stage, route: Callable[..., str]) -> dict[int, Any]:
    """The voters that kafka-metadata-quorum prints, which must be the expected ones."""
    printed = route(stage, QUORUM, "describe", "--status")
    rows = dict(re.findall(r"(?m)^(\w+): +(.*)", printed))
    voters = {one["id"]: one for one in json.loads(rows["CurrentVoters"])}
    found = {number: one["endpoints"] for number, one in voters.items()}
    expected = {one.id: [f"CONTROLLER://{one.controller_address}"] for one in stage.cluster.voters}
    assert (rows["ClusterId"], found) == (stage.cluster.id, expected), printed
    assert int(rows["LeaderId"]) in voters, printed
    return voters


@LOADED
def test_describe(stage: Stage) -> None:
    cluster = stage.cluster
    observers = [node for node in cluster.brokers if node not in cluster.voters]
    expected = ["Follower"] * (len(cluster.voters) - 1) + ["Leader"] + ["Observer"] * len(observers)

    def attempt(route: Callable[..., str]) -> None:
        printed = route(stage, QUORUM, "describe", "--replication")
        rows = [line.split() for line in printed.splitlines()[1:]]
        require(sorted(row[-1] for row in rows) == expected, printed)
        require({int(row[0]) for row in rows} == {node.id for node in cluster.nodes}, printed)

    for route in ROUTES:
        described_voters(stage, route)
        until(lambda route=route: attempt(route))
    await_health(stage)


@LOADED
def test_leaderships_return(stage: Stage) -> None:
    node = stage.cluster.broker(1)
    for end in (node.kill, node.stop):
        end()
        serve_without(stage, node)
        await_leaderships(stage, node, is_leading=False)
        node.start()
        await_leaderships(stage, node, is_leading=True)
        stage.admin.await_partitions(LEDGER, lambda one: one.leader == 1 and len(one.isr) == 3)


def await_leaderships(stage: Stage, node: Node, is_leading: bool) -> None:
    """It leads all partitions that prefer it, or none at all. Nobody asks for an election."""
    def attempt() -> None:
        for broker in stage.admin.running():
            found = partitions(broker)
            led = sum(one.leader == node.id for one in found)
            wanted = sum(one.replicas[0] == node.id for one in found) if is_leading else 0
            require(led == wanted, f"at {broker}, {node} leads {led} partitions, not {wanted}")

    until(attempt)


@LOADED
def test_drain(stage: Stage) -> None:
    """A drained node leads nothing, also after a restart, and stays in every ISR."""
    node = stage.admin.active_controller() if stage.cluster.is_combined else stage.cluster.broker(1)
    corelog(stage, f"cluster drain {node.id}")
    await_leaderships(stage, node, is_leading=False)
    until(lambda: require(stage.admin.active_controller() is not node, f"{node} leads the quorum"))
    node.stop()
    node.start()
    stage.admin.await_partitions(LEDGER, lambda one: len(one.isr) == 3)
    stage.workload.await_progress()
    await_leaderships(stage, node, is_leading=False)
    corelog(stage, f"cluster undrain {node.id}")
    await_leaderships(stage, node, is_leading=True)


@LOADED
def test_no_majority(stage: Stage) -> None:
    """One voter survives: the leader or another."""
    cluster = stage.cluster
    survivor = stage.chance.choice(cluster.voters)
    lost = [node for node in cluster.voters if node is not survivor]
    brokers = [node for node in cluster.brokers if node not in lost]
    stage.admin.create("led", [[node.id for node in brokers]])
    send_all(stage, "led", range(3))
    stage.note(f"{survivor} survives; {stage.admin.active_controller()} has led")
    kill_together(lost)
    topic = {"name": "unborn", "num_partitions": 1, "replication_factor": 1}
    result, = ask(brokers[0], "CreateTopics", 7, seconds=PATIENCE_S, topics=[topic],
                  timeout_ms=int(OUTAGE_S * 1000)).topics
    assert result.error_code == KafkaError.REQUEST_TIMED_OUT, f"CreateTopics gets {result}"
    done = status(stage)
    assert done.returncode == UNHEALTHY and "majority" in done.stdout, done
    send_all(stage, "led", range(3, 6))
    assert corelog(stage, "consume led --format %k\\n", *brokers).split() == list("012345")
    cluster.start_all(lost)
    expect_numbers(stage, "led", list(range(6)))
    for name in ("led", "unborn"):
        stage.admin.delete(name)
    await_health(stage)


@TOOLS
def test_features(stage: Stage) -> None:
    def await_level(level: int) -> None:
        def attempt(route: Callable[..., str]) -> None:
            printed = route(stage, FEATURES, "describe")
            levels = dict(re.findall(r"Feature: (\S+).*FinalizedVersionLevel: (\S+)", printed))
            found = levels["group.version"], levels["metadata.version"]
            require(found == (str(level), "4.4-IV2"), printed)

        for route in ROUTES:
            until(lambda route=route: attempt(route))

    for route in ROUTES:
        route(stage, FEATURES, "downgrade", "--feature", "group.version=0", "--dry-run")
        await_level(1)
        route(stage, FEATURES, "downgrade", "--feature", "group.version=0")
        await_level(0)
        route(stage, FEATURES, "upgrade", "--feature", "group.version=1")
        await_level(1)
    code, printed, _ = stage.cluster.tool_host.call("run", main=FEATURES, input="", arguments=[
        "--bootstrap-server", stage.cluster.bootstrap, "upgrade", "--feature", "group.version=9"])
    assert code != 0 and "group.version" in printed, printed
    await_level(1)


@TOOLS
def test_unregister(stage: Stage) -> None:
    cluster = stage.cluster
    gone = cluster.add_broker("corelog")
    gone.start()
    gone.stop()
    cluster.brokers.remove(gone)

    def run(action: str, *arguments: str) -> str:
        return cluster.tool(CLUSTER, action, "--bootstrap-server", cluster.bootstrap, *arguments)

    def await_listed(is_listed: bool) -> None:
        printed = run("list-endpoints", "--include-fenced-brokers")
        require((f" {gone.port} " in printed) == is_listed, printed)

    assert cluster.id in run("cluster-id")
    until(lambda: await_listed(True))
    assert "is no longer registered" in run("unregister", "--id", str(gone.id))
    until(lambda: await_listed(False))
    await_health(stage)


@TOOLS
def test_unregister_controller(stage: Stage) -> None:
    """A former leader is registered. Every broker replays the record that removes it."""
    former = next(node for node in stage.cluster.voters
                  if node.id == stage.admin.quorum().leader_id)

    def expect(text: str) -> None:
        _, printed, _ = stage.cluster.tool_host.call("run", main=CLUSTER, input="", arguments=[
            "unregister-controller", "--bootstrap-server", stage.cluster.bootstrap,
            "--id", str(former.id)])
        assert text in printed, printed

    expect("is the active one")
    former.stop()
    until(lambda: require(stage.admin.quorum().leader_id != former.id, "no new leader"))
    former.start()
    expect("no longer registered")
    expect("is not registered")


@TOOLS
def test_forced_election(stage: Stage) -> None:
    """kafka-leader-election elects a stale replica of a topic that allows no unclean election."""
    topic, first, second = "forced", stage.cluster.broker(1), stage.cluster.broker(2)
    log = MetadataLog(stage.admin)
    stage.expect_unclean_election(topic)
    stage.admin.create(topic, [(1, 2)])
    send_all(stage, topic, range(3))
    second.stop()
    stage.admin.await_partitions(topic, lambda one: one.isr == {1})
    send_all(stage, topic, range(3, 6))
    first.stop()
    second.start()
    stage.admin.await_partitions(topic, lambda one: one.leader == -1)
    stage.cluster.tool(LEADER_ELECTION, "--bootstrap-server", second.address, "--election-type",
                       "unclean", "--topic", topic, "--partition", "0")
    stage.admin.await_partitions(topic, lambda one: one.leader == 2)
    until(lambda: require(send(stage, topic, range(100, 101)) == [0], "no record is accepted"))
    stage.expect_errors(first, f"{topic}-0.*below its high watermark")
    first.start()
    stage.accept_truncation(first)
    expect_numbers(stage, topic, [0, 1, 2, 100])
    log.read()
    assert log.unclean_elections == 1, f"the log has {log.unclean_elections} unclean elections"


@TOOLS
def test_listed_reassignment(stage: Stage) -> None:
    """kafka-reassign-partitions lists a move to a stopped broker, which ends when that returns."""
    topic, target = "pending", stage.cluster.broker(3)
    stage.admin.create(topic, [(1,)])
    target.stop()
    stage.admin.reassign(topic, [(1, 3)])
    for route in ROUTES:
        assert f"{topic}-0: replicas: 1,3. adding: 3." in route(stage, REASSIGN, "--list")
    target.start()
    stage.admin.settle()
    for route in ROUTES:
        assert "No partition reassignments found" in route(stage, REASSIGN, "--list")


@staged("voters", is_isolated=False, kinds=CORELOGS, controller_kind=COMBINED, is_standalone=True)
def test_change_voters(stage: Stage) -> None:
    """From one voter to three combined nodes, to five with two mere controllers, and back."""
    cluster = stage.cluster

    def add(node: Node, route: Callable[..., str]) -> None:
        route(stage, QUORUM, "--command-config", str(node.properties), "add-controller")
        cluster.non_voters.remove(node)

    def remove(node: Node, route: Callable[..., str]) -> None:
        directory = described_voters(stage, route)[node.id]["directoryId"]
        route(stage, QUORUM, "remove-controller", f"--controller-id={node.id}",
              f"--controller-directory-id={directory}")
        cluster.non_voters.add(node)

    further = [cluster.add_controller(node_id) for node_id in (101, 102)]
    cluster.start_all(further)
    for pair in (cluster.brokers[1:], further):
        for node, route in zip(pair, ROUTES, strict=True):
            add(node, route)
            described_voters(stage, route)
        stage.check()
    kill_together(further)
    stage.workload.await_progress()
    cluster.start_all(further)
    stage.admin.await_voters()
    # The brokers know the addresses of the combined nodes, and the founder goes too.
    last = cluster.broker(2)
    for _ in range(2):
        for route in ROUTES:
            others = [node for node in cluster.voters if node is not last]
            leader = stage.admin.active_controller()
            remove(leader if leader in others else others[-1], route)
            described_voters(stage, route)
        stage.check()
