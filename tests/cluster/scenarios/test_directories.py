"""Replicas move between the directories of a broker: by themselves, and on request."""

import contextlib
import json
import signal
import time
from collections.abc import Iterator
from pathlib import Path

from .. import admin
from ..admin import PATIENCE_S, require, until
from ..client import LEDGER
from ..commands import REASSIGN, ask, corelog, expect_refusal, tool
from ..disks import MIB, disk
from ..launch import COMBINED
from ..machine import Disk
from ..nodes import Node
from ..plans import staged
from ..records import expect_numbers, send_all
from ..stage import Stage

RATE = "replica.alter.log.dirs.io.max.bytes.per.second"
BULK, BULK_PARTITIONS, BULK_MIB = "bulk", 8, 3
INTERNAL = ("__consumer_offsets", "__transaction_state")

Replica = tuple[str, int]


def logs(node: Node, is_copy: bool = False) -> dict[Path, dict[Replica, int]]:
    """The sizes of the logs in each directory, or those of the copies that are being made."""
    return {
        Path(result.log_dir): {
            (topic.name, log.partition_index): log.partition_size
            for topic in result.topics for log in topic.partitions if log.is_future_key == is_copy}
        for result in admin.ask(node, "DescribeLogDirs", 2, topics=None).results}


def await_copy(node: Node, path: Path) -> None:
    until(lambda: require(any(logs(node, is_copy=True)[path].values()), f"no copy in {path}"),
          pause_s=0.02)


def await_replicas(node: Node, path: Path, wanted: set[Replica]) -> None:
    def attempt() -> None:
        found = logs(node)
        require(wanted <= set(found[path]), f"{node} has {found}")
        require(not any(logs(node, is_copy=True).values()), f"{node} has a copy")

    until(attempt)


def add_directory(node: Node, path: Path) -> Path:
    node.stop()
    node.settings["log.dirs"] = f"{node.data},{path}"
    node.start()
    return path


@contextlib.contextmanager
def second_disk(stage: Stage, node: Node) -> Iterator[Path]:
    """The disk stays mounted until the cluster has ended."""
    disk(node)
    second = Disk(node.directory / "second")
    assert stage.running is not None
    stage.running.callback(second.close)
    path = add_directory(node, second.point / "data")
    stage.admin.settle()
    corelog(stage, "config set broker all autopilot.interval.ms=100")
    yield path
    corelog(stage, "config set broker all --unset autopilot.interval.ms")


def create_bulk(stage: Stage) -> None:
    """Every broker has every partition, so no replica can move to another broker."""
    stage.admin.create(BULK, [[node.id for node in stage.cluster.brokers]] * BULK_PARTITIONS)
    for index in range(BULK_PARTITIONS):
        corelog(stage, f"produce {BULK} --partition {index} --compression none", given=bulk(index))


def bulk(index: int) -> str:
    return "".join(f"{index} {number:<{MIB // 8}}\n" for number in range(8 * BULK_MIB))


def expect_bulk(stage: Stage) -> None:
    stage.admin.settle()
    for index in range(BULK_PARTITIONS):
        read = corelog(stage, f"consume {BULK} --partition {index}")
        assert read.split() == bulk(index).split(), f"{BULK}-{index} has other records"


def await_evenness(node: Node, second: Path) -> None:
    def attempt() -> None:
        sizes = {path: sum(found.values()) for path, found in logs(node).items()}
        require(3 * sizes[second] > sum(sizes.values()), f"{node} has {sizes}")

    until(attempt)


@staged("second-disk", "combined", quick=True, is_light=True)
def test_second_disk(stage: Stage) -> None:
    """It fills without a command, although the broker is killed during a copy."""
    node = stage.cluster.broker(1)
    create_bulk(stage)
    corelog(stage, f"config set broker {node.id} {RATE}=1000")
    with second_disk(stage, node) as second:
        await_copy(node, second)
        until(lambda: require(f"to {second}, as " in node.output(), f"{node} logs no reason"))
        node.kill()
        node.start()
        corelog(stage, f"config set broker {node.id} --unset {RATE}")
        await_evenness(node, second)
    expect_bulk(stage)


@staged("single-disks", kinds=("corelog",), controller_kind=COMBINED, is_static=True,
        is_light=True)
def test_filling_disk(stage: Stage) -> None:
    """Another program fills the first disk, so replicas leave it. A cordon brings them back."""
    node = stage.cluster.broker(1)
    create_bulk(stage)
    with second_disk(stage, node) as second:
        await_evenness(node, second)
        disk(node).leave(64 * MIB)
        await_replicas(node, second, {(BULK, index) for index in range(BULK_PARTITIONS)})
        assert "% full" in node.output()
        disk(node).free()
        corelog(stage, f"config set broker {node.id} cordoned.log.dirs={second}")
        until(lambda: require(not logs(node)[second], f"{second} has replicas"))
    expect_bulk(stage)


def directories(stage: Stage, node: Node) -> list[Path]:
    """Its two directories. The second is added if need be."""
    second = node.data.with_name("second")
    if str(second) not in str(node.settings["log.dirs"]):
        add_directory(node, second)
        stage.admin.settle()
    return [node.data, second]


def begin_moves(node: Node, path: Path, replicas: set[Replica]) -> list[int]:
    topics = [{"name": topic, "partitions": [index]} for topic, index in replicas]
    response = admin.ask(node, "AlterReplicaLogDirs", 2,
                         dirs=[{"path": str(path), "topics": topics}])
    return [one.error_code for topic in response.results for one in topic.partitions]


def move_all(node: Node, path: Path, replicas: set[Replica]) -> None:
    until(lambda: require(not any(begin_moves(node, path, replicas)), f"{node} refuses a move"))


def workload_replicas(node: Node) -> set[Replica]:
    found = {replica for held in until(lambda: logs(node)).values() for replica in held}
    return {(topic, index) for topic, index in found if topic in (LEDGER, *INTERNAL)}


MOVES = staged("directories", "corelog", "corelog-leads", "combined")


@MOVES
def test_kafkas_tool(stage: Stage) -> None:
    """Leaders, followers and coordinators move there and back, and a new replica gets a place."""
    brokers = [node for node in stage.cluster.brokers if node.kind == "corelog"]
    paths = {node.id: directories(stage, node) for node in brokers}
    plan, topic = stage.cluster.directory / "reassignment.json", "joined"
    stage.admin.create(topic, [(2, 3)])
    send_all(stage, topic, range(3))
    for at in (1, 0):
        wanted = {(one.topic, one.index): one.replicas for one in stage.admin.settle()
                  if one.topic in (LEDGER, *INTERNAL)} | {(topic, 0): (2, 3, 1)}
        plan.write_text(json.dumps({"version": 1, "partitions": [
            {"topic": name, "partition": index, "replicas": ids,
             "log_dirs": [str(paths[one][at]) if one in paths else "any" for one in ids]}
            for (name, index), ids in wanted.items()]}))
        file = ("--reassignment-json-file", str(plan))
        tool(stage, REASSIGN, *file, "--execute", "--timeout", str(PATIENCE_S * 1000))
        for node in brokers:
            own = {replica for replica, ids in wanted.items() if node.id in ids}
            await_replicas(node, paths[node.id][at], own)
        stage.admin.settle()
        assert f"replica {topic}-0-1 completed successfully" in tool(
            stage, REASSIGN, *file, "--verify")
        stage.workload.await_progress()
    expect_numbers(stage, topic, list(range(3)))


@MOVES
def test_kills_during_moves(stage: Stage) -> None:
    """The broker dies at any step, also between its assignment and the metadata that show it."""
    node = stage.cluster.broker(1)
    paths, replicas = directories(stage, node), workload_replicas(node)
    for attempt in range(4):
        move_all(node, paths[1 - attempt % 2], replicas)
        time.sleep(stage.chance.uniform(0, 0.5))
        node.kill()
        node.start()
        stage.admin.settle()
    move_all(node, paths[1], replicas)
    await_replicas(node, paths[1], replicas)


@staged("directories", "corelog")
def test_absent_controller(stage: Stage) -> None:
    """A move that cannot be committed leaves its partition in service, and ends later."""
    node, topic = stage.cluster.broker(1), "waiting"
    paths = directories(stage, node)
    stage.admin.create(topic, [(node.id,)])
    send_all(stage, topic, range(3))
    target, = (path for path in paths if (topic, 0) not in logs(node)[path])
    controller = stage.admin.active_controller()
    controller.send(signal.SIGSTOP)
    try:
        move_all(node, target, {(topic, 0)})
        await_copy(node, target)
        until(lambda: require(
            admin.list_offsets(node, topic, [0], -1) == [3], f"{topic} is not served"))
        assert (topic, 0) not in logs(node)[target]
    finally:
        controller.send(signal.SIGCONT)
    await_replicas(node, target, {(topic, 0)})
    expect_numbers(stage, topic, list(range(3)))


@staged("directories", "combined")
def test_command(stage: Stage) -> None:
    node, topic = stage.cluster.broker(2), "commanded"
    paths = directories(stage, node)
    stage.admin.create(topic, [(1, node.id)])
    send_all(stage, topic, range(3))
    source, target = sorted(paths, key=lambda path: (topic, 0) not in logs(node)[path])
    move = f"topic move {topic} --partition 0"
    expect_refusal(stage, f"{move} --to {target}", "choose one with --broker")
    expect_refusal(stage, f"{move} --broker 3 --to {target}", "has no replica on broker 3")
    expect_refusal(stage, f"{move} --broker 2 --to /nowhere", f"which are {paths[0]}, {paths[1]}")
    moved = ask(stage, f"{move} --broker 2 --to {target}")
    assert (moved["from"], moved["to"], moved["is_complete"]) == (str(source), str(target), True)
    assert (topic, 0) in logs(node)[target]
    assert "stays in" in corelog(stage, f"{move} --broker 2 --to {target}")
    expect_numbers(stage, topic, list(range(3)))
