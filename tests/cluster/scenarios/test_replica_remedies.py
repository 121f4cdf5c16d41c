"""Follows the remedies for replicas that are damaged, rebuilt or elected without a comparison."""

import re
import shutil
from pathlib import Path
from subprocess import check_output
from typing import Any

from tests.clients.suite.report import Report

from . import machine, replicas
from .admin import PATIENCE_S, require, until
from .faults import hosts, link
from .launch import ARRANGEMENTS
from .nodes import Node, kill_together
from .operating import ask, corelog
from .quorum import await_health
from .remedies import await_finding, await_none, await_write, disk, frozen, printed_command
from .scenarios import expect_numbers, send_all
from .stage import Options, Stage

SETTINGS = {"log.comparison.timeout.ms": 2000, "log.scrub.period.ms": 5000}
RECORDS = 3


def create(stage: Stage, topic: str, *nodes: Node) -> None:
    """Each record has a segment of its own."""
    stage.admin.create(topic, [[node.id for node in nodes]], segment_ms=1, min_insync_replicas=2)
    for number in range(RECORDS):
        send_all(stage, topic, range(number, number + 1))


def segments(stage: Stage, node: Node, topic: str) -> list[Path]:
    return sorted(node.data.glob(f"topics/{ask(stage, f'topic describe {topic}')['id']}/0/*.log"))


def dumped_keys(stage: Stage, path: Path) -> list[int]:
    text = check_output([stage.cluster.binary, "log", "dump", "--records", path], text=True,
                        timeout=PATIENCE_S)
    return [int(key) for key in re.findall(r' key="(\d+)"', text)]


def expect_service(stage: Stage, topic: str, first: int = 0) -> None:
    """Every replica serves the records from `first` on, and a new one."""
    await_write(stage, topic, RECORDS)
    expect_numbers(stage, topic, list(range(first, RECORDS + 1)))
    stage.admin.delete(topic)


def evict(stage: Stage, topic: str, *nodes: Node) -> None:
    """The records leave the journal and the memory, so that the nodes notice and log damage."""
    for node in nodes:
        stage.expect_errors(node, f"{topic}-0")
        node.stop()
        node.start()
        stage.admin.settle()


def damage(*paths: Path) -> None:
    """Changes the first record of each segment."""
    for path in paths:
        with open(path, "r+b") as file:
            file.seek(replicas.HEADER.size)
            file.write(b"\xff")


def block_repair(stage: Stage, topic: str, *absent: Node) -> Any:
    """Damages the first record on brokers 1 and 2, while the other replicas are down."""
    nodes = stage.cluster.brokers[:2]
    create(stage, topic, *nodes, *absent)
    evict(stage, topic, *nodes)
    for node in absent:
        node.stop()
    damage(*(segments(stage, node, topic)[0] for node in nodes))
    return await_finding(stage, "repair_blocked", f"{topic}-0", "start the brokers of the other")


def blocked_repair(stage: Stage) -> None:
    sound = stage.cluster.broker(3)
    block_repair(stage, "repaired", sound)
    sound.start()
    await_health(stage)
    expect_service(stage, "repaired")


def impossible_repair(stage: Stage) -> None:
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


def kept_old_log(stage: Stage) -> None:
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


def uncompared_old_log(stage: Stage) -> None:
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


def unconfirmed_election(stage: Stage) -> None:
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


def run(report: Report, options: Options) -> None:
    with Stage(report, options, "combined/remedies/replicas", is_loaded=False, settings=SETTINGS,
               **ARRANGEMENTS["combined"]) as stage:
        for body in (blocked_repair, impossible_repair, kept_old_log, uncompared_old_log,
                     unconfirmed_election):
            stage.test(body.__name__.replace("_", "-"), body)
