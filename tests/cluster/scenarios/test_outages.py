"""Faults that stop a client for over 30 s. Status must name each, and its remedy must end it."""

import os
import shutil
import signal
import subprocess
import time

from confluent_kafka import Producer

from .. import checks
from ..admin import PATIENCE_S, require, until
from ..client import Client, client_settings
from ..commands import await_finding, await_health, await_none, corelog, printed_command
from ..disks import MIB, RESERVED, disk
from ..faults import hosts, link, serve_without
from ..growing import SingleNode
from ..machine import CLIENT_HOST
from ..nodes import Node, kill_together
from ..plans import staged
from ..stage import Stage
from ..watch import FAILURE_S, ask_status

DRASTIC = ("cluster recover", "firewall")

THREE = staged("outages", "combined", is_light=True)
SINGLE = staged("outages-single", "combined", is_checked=False, is_light=True, make=SingleNode)


def endure(stage: Stage, *causes: str, client: Client | None = None) -> None:
    """Until the watch has judged a failure of full length, by default one of the ledger."""
    watch, failing = stage.watch, client or stage.workload.ledger
    watch.causes = frozenset(causes)

    def attempt() -> None:
        if watch.failure is not None:
            raise watch.failure
        since = time.monotonic() - watch.failed_s(failing)
        # The latest verdict may not have been judged yet.
        require(any(one.time - since > FAILURE_S for one in watch.verdicts[:-1]),
                f"{failing.name} has not failed for {FAILURE_S} s")

    until(attempt)


def leave_free(node: Node, free: int) -> None:
    """Another program takes the rest of the disk."""
    excess = shutil.disk_usage(disk(node).point).free - free
    if excess > 0:
        with open(disk(node).ballast, "ab") as file:
            os.posix_fallocate(file.fileno(), file.tell(), excess)


def await_full(stage: Stage, free: int) -> None:
    """Also takes the space that the nodes free meanwhile."""
    for _ in range(10):
        for node in stage.admin.running():
            stage.expect_errors(node, "disk is full", "no disk space")
            if free:
                leave_free(node, free)
            else:
                disk(node).fill()
        time.sleep(0.5)
    endure(stage, "disk_full")
    for node in stage.admin.running():
        await_finding(stage, "disk_full", str(node.data), "free or add disk space")
    _, findings = ask_status(stage.cluster)
    assert findings[0]["kind"] == "disk_full", findings
    assert not any("start" in one["remedy"].split() for one in findings), findings


@THREE
def test_failover(stage: Stage) -> None:
    """The active controller dies, or falls silent. Neither status nor a log is alarming."""
    def require_fenced() -> None:
        said = str(ask_status(stage.cluster))
        assert not any(words in said for words in DRASTIC), said
        require("broker_fenced" in said, said)

    for number in (signal.SIGKILL, signal.SIGSTOP):
        node = stage.admin.active_controller()
        survivors = {one: len(one.output()) for one in stage.cluster.nodes if one is not node}
        node.send(number)
        until(require_fenced)
        if number == signal.SIGSTOP:
            node.kill()
        node.await_exit()
        serve_without(stage, node)
        logged = "".join(one.output()[start:] for one, start in survivors.items())
        assert not any(words in logged for words in DRASTIC), logged
        node.start()
        stage.check()


@THREE
def test_disks_at_reserve(stage: Stage) -> None:
    """A note comes first. The deletion of a topic then makes room."""
    nodes = stage.admin.running()
    stage.admin.create("bulk", [[node.id for node in nodes]])
    bulk = Producer(client_settings(stage.cluster, "bulk"))
    for _ in range(128):
        bulk.produce("bulk", bytes(MIB // 2))
        assert bulk.flush(PATIENCE_S) == 0, "a record gets no response"
    await_none(stage, "disk_low")
    for node in nodes:
        leave_free(node, RESERVED + 48 * MIB)
        assert not await_finding(stage, "disk_low", str(node.data))["is_fault"]
    await_health(stage)
    stage.workload.await_progress()
    await_full(stage, RESERVED - 2 * MIB)
    await_finding(stage, "disk_full", remedy="delete topics")
    corelog(stage, "topic delete bulk")
    stage.workload.await_progress()
    await_health(stage)
    for node in nodes:
        disk(node).free()
    await_none(stage, "disk_low")


@THREE
def test_disks_without_a_block(stage: Stage) -> None:
    await_full(stage, 0)
    for node in stage.admin.running():
        disk(node).free()
    stage.workload.await_progress()
    await_health(stage)


def lose_majority(stage: Stage) -> tuple[Node, list[Node], str]:
    """Returns the survivor, the other nodes, and the command that status advises in the end."""
    survivor = stage.admin.active_controller()
    lost = [node for node in stage.cluster.nodes if node is not survivor]
    start, began = len(survivor.output()), time.monotonic()
    kill_together(lost)
    early = await_finding(stage, "no_majority", remedy="start the missing voters")["remedy"]
    early += survivor.output()[start:]
    assert "cluster recover" not in early or time.monotonic() - began > FAILURE_S, early
    endure(stage, "no_majority")
    finding = await_finding(stage, "no_majority", f"node {lost[0].id}", "cluster recover")
    until(lambda: require("cluster recover" in survivor.output()[start:], "no advice is logged"))
    return survivor, lost, printed_command(finding)


@THREE
def test_under_min_isr(stage: Stage) -> None:
    node = stage.cluster.broker(3)
    corelog(stage, "topic alter ledger --config min.insync.replicas=3")
    node.stop()
    endure(stage, "broker_fenced")
    await_finding(stage, "under_min_isr", "ledger-0", "start broker 3")
    node.start()
    stage.workload.await_progress()
    corelog(stage, "topic alter ledger --config min.insync.replicas=2")


@THREE
def test_clients_blocked(stage: Stage) -> None:
    node = stage.cluster.broker(1)
    link(node).cut([CLIENT_HOST])
    endure(stage, "broker_unreachable")
    await_finding(stage, "broker_unreachable", node.address, "clients can reach")
    heal(stage, [node])


def heal(stage: Stage, nodes: list[Node]) -> None:
    for node in nodes:
        link(node).heal()
    stage.watch.causes = None
    await_health(stage)


@THREE
def test_voters_blocked(stage: Stage) -> None:
    nodes = stage.cluster.nodes
    for node in nodes:
        link(node).cut(hosts(nodes, node), f"tcp dport {node.controller_port}", None)
    endure(stage, "no_controller", client=stage.workload.changes)
    await_finding(stage, "no_controller", remedy="check the network between the voters")
    heal(stage, nodes)


@THREE
def test_brokers_blocked(stage: Stage) -> None:
    nodes = stage.cluster.nodes
    for node in nodes:
        link(node).cut(hosts(nodes, node), f"tcp dport {node.port}", None)
    endure(stage, "link_broken")
    await_finding(stage, "link_broken", nodes[0].address, "firewall")
    assert any("firewall" in node.output() for node in nodes), "no log has the advice"
    heal(stage, nodes)


@THREE
def test_majority_down(stage: Stage) -> None:
    stage.cluster.start_all(lose_majority(stage)[1])
    await_health(stage)


@THREE
def test_majority_lost(stage: Stage) -> None:
    survivor, lost, words = lose_majority(stage)
    stage.watch.causes = None
    survivor.kill()
    subprocess.run([stage.cluster.binary, *words.split(), "--config", survivor.properties, "--yes"],
                   check=True, capture_output=True, timeout=PATIENCE_S)
    for node in lost:
        shutil.rmtree(node.data / "quorum")
    stage.cluster.start_all([survivor, *lost])
    for node in lost:
        corelog(stage, printed_command(await_finding(stage, "not_a_voter", f"node {node.id}")))
    await_health(stage)


@SINGLE
def test_only_disk_at_reserve(stage: Stage) -> None:
    test_disks_at_reserve(stage)


@SINGLE
def test_only_disk_without_a_block(stage: Stage) -> None:
    test_disks_without_a_block(stage)


@SINGLE
def test_planted(stage: Stage) -> None:
    """Only large requests of clients are dropped, which status cannot see. The watch must fail."""
    node = stage.cluster.broker(1)
    link(node).cut([CLIENT_HOST], "meta length > 1200", None)
    try:
        endure(stage)
    except checks.Anomaly as found:
        assert found.name == checks.UNEXPLAINED, found
        stage.watch.failure = None
    else:
        raise AssertionError("the watch accepts a failure of 30 s in a healthy cluster")
    link(node).heal()
