"""Follows the remedies for replicas that are damaged, rebuilt or elected without a comparison."""

import re
import shutil
from pathlib import Path
from subprocess import check_output
from typing import Any

from .. import machine
from ..admin import PATIENCE_S, require, until
from ..commands import ask, await_finding, await_health, await_none, corelog, printed_command
from ..disks import damage, disk, evict, frozen, segments
from ..faults import hosts, link
from ..nodes import Node, kill_together
from ..plans import staged
from ..records import await_write, expect_numbers
from ..stage import Stage
from .repairs import RECORDS, SETTINGS, create, expect_service

IDLE = staged("replicas", "combined", is_loaded=False, settings=SETTINGS)


def dumped_keys(stage: Stage, path: Path) -> list[int]:
    text = check_output([stage.cluster.binary, "log", "dump", "--records", path], text=True,
                        timeout=PATIENCE_S)
    return [int(key) for key in re.findall(r' key="(\d+)"', text)]


def block_repair(stage: Stage, topic: str, *absent: Node) -> Any:
    """Damages the first record on brokers 1 and 2, while the other replicas are down."""
    nodes = stage.cluster.brokers[:2]
    create(stage, topic, *nodes, *absent)
    evict(stage, topic, *nodes)
    for node in absent:
        node.stop()
    damage(*(segments(stage, node, topic)[0] for node in nodes))
    return await_finding(stage, "repair_blocked", f"{topic}-0", "start the brokers of the other")


@IDLE
def test_blocked_repair(stage: Stage) -> None:
    sound = stage.cluster.broker(3)
    block_repair(stage, "repaired", sound)
    sound.start()
    await_health(stage)
    expect_service(stage, "repaired")


@IDLE
def test_impossible_repair(stage: Stage) -> None:
    corelog(stage, printed_command(block_repair(stage, "skipped")))
    await_health(stage)
    expect_service(stage, "skipped", first=1)


def named_directory(node: Node, finding: Any) -> Path:
    path, = re.findall(rf"{re.escape(str(node.data))}/\S+", finding["problem"])
    return Path(path)


def interrupt_rebuild(stage: Stage, topic: str, node: Node) -> Path:
    """The node loses its last segment, and stops before it reaches the leader for a new log."""
    leader = stage.cluster.broker(1)
    stage.expect_errors(node, "offline")
    create(stage, topic, leader, stage.cluster.broker(2), node)
    node.stop()
    segments(stage, node, topic)[-1].unlink()
    link(node).cut([leader.host], None, f"tcp dport {leader.port}")
    node.start()
    old = named_directory(node, await_finding(stage, "old_log_kept", f"{topic}-0"))
    node.stop()
    link(node).heal()
    return old


def remove_old_log(stage: Stage, node: Node, kind: str) -> None:
    await_health(stage)
    old = named_directory(node, await_finding(stage, kind, remedy="`corelog log dump`"))
    assert dumped_keys(stage, old) == list(range(RECORDS - 1))
    shutil.rmtree(old)
    await_none(stage, kind)


@IDLE
def test_kept_old_log(stage: Stage) -> None:
    """The old log outlives its replica, as after a crash between their two removals."""
    node, topic = stage.cluster.broker(3), "moved"
    old = interrupt_rebuild(stage, topic, node)
    copy = shutil.copytree(old, node.directory / "old")
    stage.admin.reassign(topic, [(1, 2)])
    node.start()
    await_none(stage, "old_log_kept")
    node.stop()
    shutil.move(copy, old)
    node.start()
    remove_old_log(stage, node, "old_log_kept")
    stage.admin.reassign(topic, [(node.id, 1, 2)])
    expect_service(stage, topic)


@IDLE
def test_uncompared_old_log(stage: Stage) -> None:
    node, topic = stage.cluster.broker(3), "rebuilt"
    (interrupt_rebuild(stage, topic, node) / "log.outline").unlink()
    stage.expect_errors(node, "may lack committed records")
    node.start()
    remove_old_log(stage, node, "old_log_uncompared")
    expect_service(stage, topic)


def replay_journal(stage: Stage, node: Node, copy: Path) -> None:
    """Runs the node on a copy of its directory, cut off from the others: see docs/failures.md."""
    link(node).cut(hosts(stage.cluster.nodes, node))
    node.settings["log.dirs"] = copy
    node.launch()
    until(lambda: require("no controller has answered" in node.output(), f"{node} recovers"))
    node.stop()
    node.settings["log.dirs"] = node.data
    link(node).heal()


@IDLE
def test_unconfirmed_election(stage: Stage) -> None:
    """A broker with a rolled-back disk is elected. The other broker's copy has the lost record."""
    (restored, other, late), topic = stage.cluster.brokers, "doubted"
    create(stage, topic, restored, late)
    point, snapshot = disk(restored).point, restored.directory / "snapshot.img"
    with frozen(restored):
        machine.run("cp", "--sparse=always", point.with_suffix(".img"), snapshot)
    stage.admin.settle()
    await_write(stage, topic, RECORDS)
    kill_together(stage.cluster.nodes)
    machine.run("umount", "--lazy", point)
    machine.run("mount", "-o", "loop,noinit_itable", snapshot, point)
    stage.cluster.start_all([restored, other])
    await_finding(stage, "election_unconfirmed", f"log of broker {late.id}", "copy the other")
    copy = shutil.copytree(late.data, late.directory / "copy")
    replay_journal(stage, late, copy)
    files = copy / "topics" / ask(stage, f"topic describe {topic}")["id"]
    assert dumped_keys(stage, files) == list(range(RECORDS + 1))
    late.start()
    expect_numbers(stage, topic, list(range(RECORDS)))
    expect_service(stage, topic)
    # The note lasts for an hour, or as long as its controller is active.
    active = stage.admin.active_controller()
    active.stop()
    active.start()
    await_none(stage, "election_unconfirmed")
