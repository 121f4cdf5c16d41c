"""The schema registry under faults, with a writer and a reader on each of three nodes."""

import contextlib
import functools
import itertools
import json
import os
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

from . import checks
from .admin import PATIENCE_S, NotYet, require, until
from .checks import Fate, Version
from .client import Client, client_settings
from .faults import hosts, link
from .launch import ARRANGEMENTS
from .machine import ALL
from .nodes import Node, Settings, kill_together
from .plans import Plan, staged
from .registry import (
    CHILD_ENDED,
    TOPIC,
    Registries,
    call,
    child,
    expect_read_only,
    registries,
    request,
)
from .stage import Stage

# The cleaner runs all the time, and tombstones go after a second.
SETTINGS: Settings = {
    "log.roll.ms": 300, "log.cleaner.backoff.ms": 200, "log.cleaner.delete.retention.ms": 1000,
    "log.cleaner.min.cleanable.ratio": 0.001, "min.insync.replicas": 2,
    "broker.session.timeout.ms": 4000, "broker.heartbeat.interval.ms": 500}

def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Each of the `--rounds` has a new cluster."""
    if metafunc.function in (test_fault, test_compaction):
        arguments = ARRANGEMENTS["combined"] | {
            "is_loaded": False, "make": Registries, "settings": SETTINGS}
        plans = [Plan(f"registry-{number}", arguments)
                 for number in range(1, metafunc.config.getoption("rounds") + 1)]
        metafunc.parametrize("stage", indirect=True, argvalues=[
            pytest.param(one, id=one.name, marks=one.marks(is_quick=one is plans[0]))
            for one in plans])


class Writer(Client):
    """Repeats each change at its own node until the node acknowledges it."""

    pause_s = 0.02

    def __init__(self, cluster: Registries, node: Node) -> None:
        super().__init__(cluster, f"the writer at {node}")
        self.registries, self.node = cluster, node

    def step(self) -> None:
        cluster, node = self.registries, self.node
        cluster.register(node, "shared")
        # The writers race for the same new schema.
        count = sum(one.subject == "contested" for one in list(cluster.fates))
        cluster.register(node, "contested", f"contested{count}")
        # Its id is likely the highest.
        fate = Fate.SOFT_DELETED if self.progress % 2 else Fate.GONE
        cluster.delete(node, cluster.register(node), fate)
        self.progress += 1


class Reader(Client):
    """A node that is behind may refuse a read, but must not deny what another has acknowledged."""

    pause_s = 0.1

    def __init__(self, cluster: Registries, node: Node) -> None:
        super().__init__(cluster, f"the reader at {node}")
        self.fates, self.node = cluster.fates, node

    def step(self) -> None:
        if version := max((it for it in list(self.fates) if it.subject == "shared"), default=None):
            with contextlib.suppress(NotYet):
                _, found = request(self.node, "GET", f"/schemas/ids/{version.id}")
                checks.expect(found.get("schema") == version.schema, checks.LOST_SCHEMAS,
                              f"{self.node} responds to a read of {version} with {found}")
                self.progress += 1


Writers = dict[Node, Writer]


def await_writes(writers: Writers, but: Node | None = None) -> None:
    wanted = {one: one.progress + 2 for node, one in writers.items() if node is not but}
    for writer, count in wanted.items():
        writer.await_count(functools.partial(getattr, writer, "progress"), count)


def leader(stage: Stage) -> Node:
    found, = stage.admin.await_partitions(TOPIC, lambda one: one.leader >= 0)
    return stage.cluster.broker(found.leader)


def follower(stage: Stage) -> Node:
    leading = leader(stage)
    return stage.chance.choice([node for node in stage.cluster.brokers if node is not leading])


def kill_children(stage: Stage, writers: Writers) -> None:
    for node in stage.cluster.brokers:
        stage.expect_errors(node, CHILD_ENDED)
        time.sleep(stage.chance.random() / 4)
        os.kill(until(functools.partial(child, node)), signal.SIGKILL)


def kill(target: Callable[[Stage], Node], stage: Stage, writers: Writers) -> None:
    node = target(stage)
    node.kill()
    if target is leader or stage.chance.random() < 0.5:
        await_writes(writers, but=node)
    node.start()


def kill_all(stage: Stage, _: Writers | None = None) -> None:
    kill_together(stage.cluster.nodes)
    stage.cluster.start_all(stage.cluster.nodes)


def pause_leader(stage: Stage, writers: Writers) -> None:
    """Only the broker: its child goes on."""
    node = leader(stage)
    stage.expect_errors(node, r"asks to be fenced.*disk\.hang\.timeout\.ms")
    node.send(signal.SIGSTOP)
    await_writes(writers, but=node)
    node.send(signal.SIGCONT)


def partition(target: Callable[[Stage], Node], stage: Stage, writers: Writers,
              incoming: str | None = ALL) -> None:
    """The node's writer still reaches it."""
    node = target(stage)
    link(node).cut(hosts(stage.cluster.nodes, node), incoming)
    await_writes(writers, but=node)
    link(node).heal()


FAULTS: dict[str, Callable[[Stage, Writers], None]] = {
    "kill-children": kill_children,
    "kill-leader": functools.partial(kill, leader),
    "partition-leader": functools.partial(partition, leader),
    "kill-follower": functools.partial(kill, follower),
    "partition-follower": functools.partial(partition, follower),
    "mute-leader": functools.partial(partition, leader, incoming=None),
    "pause-leader": pause_leader,
    "kill-all": kill_all}
QUICK = list(FAULTS)[:3]


@pytest.mark.parametrize("fault", [
    name if name in QUICK else pytest.param(name, marks=pytest.mark.soak) for name in FAULTS])
def test_fault(fault: str, stage: Stage) -> None:
    cluster = registries(stage)
    writers = {node: Writer(cluster, node) for node in cluster.brokers}
    clients = [*writers.values(), *(Reader(cluster, node) for node in cluster.brokers)]
    try:
        for client in clients:
            client.start()
        await_writes(writers)
        time.sleep(stage.chance.random() / 4)
        FAULTS[fault](stage, writers)
        stage.note("the fault is over")
        await_writes(writers)
    finally:
        for client in clients:
            client.over.set()
    for client in clients:
        client.join()
        client.check_health()
    cluster.check()


def keys(stage: Stage) -> Iterator[Any]:
    settings = client_settings(stage.cluster, TOPIC) | {
        "group.id": TOPIC, "enable.partition.eof": True, "enable.auto.commit": False,
        "fetch.wait.max.ms": 10}
    with contextlib.closing(Consumer(settings)) as consumer:
        consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(PATIENCE_S)) is not None and not message.error():
            yield json.loads(message.key() or b"")


def await_compaction(stage: Stage, node: Node, versions: Sequence[Version]) -> None:
    """Until these versions have not even a tombstone. Changes without an id roll the log."""
    levels = itertools.cycle(("FULL", "NONE"))

    def attempt() -> None:
        call(node, "PUT", "/config/filler", {"compatibility": next(levels)})
        left = {key["subject"] for key in keys(stage) if key["keytype"] == "SCHEMA"}
        left &= {one.subject for one in versions}
        require(not left, f"{TOPIC} still has versions of {left}")

    until(attempt)


def test_compaction(stage: Stage) -> None:
    """A stopped child misses deletes and their tombstones. Then all nodes load what is left."""
    cluster = registries(stage)
    cluster.register(cluster.brokers[0])
    node, absent = leader(stage), follower(stage)
    known = cluster.register(absent)
    pid = child(absent)
    stage.expect_errors(absent, CHILD_ENDED)
    os.kill(pid, signal.SIGSTOP)
    try:
        highest = cluster.register(node)
        for version in (known, highest):
            cluster.delete(node, version, Fate.GONE)
        await_compaction(stage, node, (known, highest))
    finally:
        # The broker replaces a child that is silent for long.
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
    cluster.check()
    kill_all(stage)
    for one in cluster.brokers:
        cluster.register(one, highest.subject)
    cluster.check()


@staged("registry", "corelog-leads", is_loaded=False, is_isolated=False, make=Registries)
def test_read_only_while_java_leads(stage: Stage) -> None:
    expect_read_only(stage, *stage.cluster.brokers[:2])
