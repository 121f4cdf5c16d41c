"""Topics, groups, producers and connections come and go, and no node may keep anything of them.

Every name is used once. All caches are small and all expiries short, so that a node is at its
bounds after the first half of the run.
"""

import contextlib
import functools
import logging
import os
import re
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from confluent_kafka import AcknowledgeType, Consumer, Producer, ShareConsumer

from tests.clients.suite.report import say, side_by_side

from .admin import PATIENCE_S, Admin, ask, connect, require, until
from .commands import corelog
from .growing import SingleNode
from .launch import ARRANGEMENTS
from .nodes import Node, scrape
from .plans import staged
from .queues import GROUP_RESOURCE
from .stage import Stage

LASTING = "lasting"
PARTITIONS, RECORDS, CONNECTIONS = 3, 12, 10
PERIODS = 12
SET, DELETE = 0, 1
GROUP_ID_NOT_FOUND = 69
SETTINGS = {
    "memory.per.core": "64MiB",
    "memory.share.tail": 1,
    "memory.share.dirty": 5,
    "metrics.series.max": 50,
    "metrics.share.groups.max": 50,
    "log.segment.prewrite.bytes": 0,
    "log.segment.delete.delay.ms": 1000,
    "log.retention.check.interval.ms": 10_000,
    "log.cleaner.delete.retention.ms": 10_000,
    "producer.id.expiration.ms": 60_000,
    "transactional.id.expiration.ms": 60_000,
    "transaction.remove.expired.transaction.cleanup.interval.ms": 10_000,
    "offsets.topic.segment.bytes": 1 << 20,
    "transaction.state.log.segment.bytes": 1 << 20,
    "share.coordinator.state.topic.segment.bytes": 1 << 20,
    "offsets.retention.minutes": 1,
    "offsets.retention.check.interval.ms": 10_000,
    "metadata.log.max.record.bytes.between.snapshots": 65_536,
    "metadata.max.retention.bytes": 0,
    "group.consumer.assignment.interval.ms": 0,
    "group.share.assignment.interval.ms": 0,
    "group.share.min.heartbeat.interval.ms": 200,
    "group.share.heartbeat.interval.ms": 200,
}

# The least time of a round.
ROUND_S = 1.5

churning = functools.partial(staged, is_checked=False, is_loaded=False, is_isolated=False,
                             settings=SETTINGS, **ARRANGEMENTS["combined"])


class Sample(NamedTuple):
    heap_kib: int
    descriptors: int
    threads: int
    series: int
    anonymous_kib: int


# The growth that passes as noise. The resident size is printed, but depends on the allocator.
ALLOWED = {"heap_kib": 512, "descriptors": 32, "threads": 4, "series": 200}


def sample(node: Node) -> Sample:
    assert node.process is not None
    metrics, process = scrape(node), Path(f"/proc/{node.process.pid}")
    assert "corelog_heap_bytes" in metrics, "only a debug build counts its heap"
    status = dict(re.findall(r"(\w+):\s+(\d+)", (process / "status").read_text()))
    # The counters of idle share groups leave in bursts, whenever a shard reaches its bound.
    series = sum(not name.startswith("corelog_share_") for name in metrics)
    series += sum(int(count) for name, count in metrics.items()
                  if name.startswith("corelog_series_omitted"))
    return Sample(int(metrics["corelog_heap_bytes"]) >> 10, len(os.listdir(process / "fd")),
                  int(status["Threads"]), series, int(status["RssAnon"]))


def lowest(samples: list[Sample]) -> Sample:
    """A leak raises the minimum, and work in progress does not."""
    return Sample(*map(min, zip(*samples, strict=True)))


def leaks(periods: list[Sample]) -> list[str]:
    """Compares the last quarter of a run with the quarter around its middle."""
    quarter = len(periods) // 4
    middle = (len(periods) - quarter + 1) // 2
    before, after = lowest(periods[middle:][:quarter]), lowest(periods[-quarter:])
    return [f"{name} rose from {getattr(before, name)} to {getattr(after, name)}"
            for name, most in ALLOWED.items()
            if getattr(after, name) > getattr(before, name) + most]


class Churn:
    """New groups meet a new and a lasting topic, and lasting groups meet the new topic."""

    def __init__(self, admin: Admin) -> None:
        self.admin, self.rounds = admin, 0
        ids = [node.id for node in admin.running()]
        self.replicas = [ids[index:] + ids[:index] for index in range(PARTITIONS)]
        self.logger = logging.Logger("churn")
        self.logger.addHandler(logging.FileHandler(admin.cluster.directory / "clients.log"))
        admin.create(LASTING, self.replicas, retention_ms=10_000, segment_ms=10_000)
        self.configure(f"{LASTING}-workers", SET)

    def settings(self, name: str) -> dict[str, Any]:
        return {"bootstrap.servers": ",".join(node.address for node in self.admin.running()),
                "client.id": f"{name}-{self.rounds}", "logger": self.logger}

    def play_round(self) -> None:
        self.rounds += 1
        topic = f"topic-{self.rounds}"
        self.admin.create(topic, self.replicas)
        self.produce(topic)
        prefix = LASTING if self.rounds % 4 == 0 else f"group-{self.rounds}"
        side_by_side([lambda: self.consume(f"{prefix}-classic", "classic", topic),
                      lambda: self.consume(f"{prefix}-consumer", "consumer", topic),
                      lambda: self.work(f"{prefix}-workers", topic), self.drop_connections])
        self.admin.delete(topic)

    def produce(self, topic: str) -> None:
        producer = Producer(self.settings("producer") | {"transactional.id": topic})
        producer.list_topics(timeout=PATIENCE_S)
        producer.init_transactions(PATIENCE_S)
        producer.begin_transaction()
        for number in range(RECORDS):
            producer.produce(topic, bytes(100), partition=number % PARTITIONS)
        producer.produce(LASTING, bytes(100), partition=self.rounds % PARTITIONS)
        producer.commit_transaction(PATIENCE_S)

    @contextlib.contextmanager
    def member(self, kind: Callable[..., Any], group: str, topic: str,
               settings: dict[str, Any]) -> Iterator[Any]:
        common = self.settings(group) | {"group.id": group, "fetch.wait.max.ms": 100}
        with contextlib.closing(kind(common | settings)) as member:
            member.subscribe([topic, LASTING])
            yield member

    def consume(self, group: str, protocol: str, topic: str) -> None:
        """Every second group is left to expire."""
        settings = {"group.protocol": protocol, "auto.offset.reset": "earliest"}
        with self.member(Consumer, group, topic, settings) as consumer:
            read_all(group, topic, lambda: consumer.consume(100, 0.1))
        if self.rounds % 2:
            self.delete_group(group)

    def work(self, group: str, topic: str) -> None:
        """A share group and its configs never expire."""
        def poll() -> list[Any]:
            records = list(worker.poll(0.1))
            for one in records:
                is_released = one.offset() % 3 == 0 and one.delivery_count() == 1
                worker.acknowledge(one, AcknowledgeType["RELEASE" if is_released else "ACCEPT"])
            return records

        if is_new := not group.startswith(LASTING):
            self.configure(group, SET)
        explicit = {"share.acknowledgement.mode": "explicit"}
        with self.member(ShareConsumer, group, topic, explicit) as worker:
            read_all(group, topic, poll)
        if is_new:
            self.delete_group(group)
            self.configure(group, DELETE)

    def configure(self, group: str, operation: int) -> None:
        resource = {"resource_type": GROUP_RESOURCE, "resource_name": group}
        key = "share.auto.offset.reset"
        config = {"name": key, "config_operation": operation, "value": "earliest"}

        def attempt() -> None:
            ask(self.admin.any_broker(), "IncrementalAlterConfigs", 1,
                resources=[resource | {"configs": [config]}])
            for node in self.admin.running():
                result, = ask(node, "DescribeConfigs", 4,
                              resources=[resource | {"configuration_keys": [key]}]).results
                is_set = any(one.value == "earliest" for one in result.configs)
                require(is_set == (operation == SET), f"{node} has {result}")

        until(attempt, pause_s=0.05)

    def delete_group(self, group: str) -> None:
        def attempt() -> None:
            result, = ask(self.admin.coordinator(group, 0), "DeleteGroups", 2,
                          groups_names=[group]).results
            require(result.error_code in (0, GROUP_ID_NOT_FOUND), f"deleting {group}: {result}")

        until(attempt)

    def drop_connections(self) -> None:
        """They end before, within and after the size of a frame."""
        for node in self.admin.running():
            for sent in range(CONNECTIONS):
                with connect(node) as connection:
                    connection.sendall(b"\0\0\1\0\0\3\0\1\0\0"[:sent])


def read_all(group: str, topic: str, poll: Callable[[], list[Any]]) -> None:
    seen: set[tuple[int, int]] = set()

    def attempt() -> None:
        seen.update((one.partition(), one.offset()) for one in poll()
                    if not one.error() and one.topic() == topic)
        require(len(seen) == RECORDS, f"{group} has {len(seen)} records of {topic}")

    until(attempt, pause_s=0)


def level_off(stage: Stage, minutes: float) -> None:
    # Only a dynamic config caps this list, which would otherwise grow throughout the run.
    corelog(stage, "config set broker all changes.retention.bytes=64KiB")
    churn, nodes = Churn(stage.admin), stage.admin.running()
    periods: dict[Node, list[Sample]] = {node: [] for node in nodes}
    began = time.monotonic()
    for period in range(1, PERIODS + 1):
        minute, taken = minutes * period / PERIODS, []
        while not taken or time.monotonic() < began + 60 * minute:
            due = time.monotonic() + ROUND_S
            churn.play_round()
            time.sleep(max(0, due - time.monotonic()))
            taken.append([sample(node) for node in nodes])
        for node, samples in zip(nodes, zip(*taken, strict=True), strict=True):
            periods[node].append(lowest(list(samples)))
            say(f"{stage.name}, minute {minute:.0f}, round {churn.rounds}, node {node.id}: "
                f"{periods[node][-1]}")
    found = [f"{node}: {leak}" for node in nodes for leak in leaks(periods[node])]
    assert not found, "; ".join(found)


@churning("churn-single", make=SingleNode)
def test_single_node(stage: Stage, pytestconfig: pytest.Config) -> None:
    level_off(stage, pytestconfig.getoption("churn_minutes"))


@churning("churn")
def test_cluster(stage: Stage, pytestconfig: pytest.Config) -> None:
    level_off(stage, pytestconfig.getoption("churn_minutes"))
