"""Holding topics for tests, and what has reached their targets."""

import dataclasses
import itertools
import json
import pathlib
import re
import time
from typing import Any

from confluent_kafka import Producer

from tests.clients.services.nodes import Node
from tests.clients.services.test_queues import ask
from tests.clients.suite.report import eventually, expect

TARGET = "delivery.target.topic"
HOUR_MS = 3_600_000
WAIT_S = 60

Record = dict[str, Any]

witnesses = itertools.count()


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def create(node: Node, name: str, *configs: str, partitions: int = 1) -> None:
    flags = [f"--config={config}" for config in configs]
    node.cli("topic", "create", name, f"--partitions={partitions}", *flags)


def bounds(node: Node, topic: str) -> tuple[int, int]:
    """The offsets of a topic with one partition."""
    [partition] = ask(node, "topic", "describe", topic)["partitions"]
    return partition["earliest"], partition["latest"]


def headers_of(record: Record) -> list[tuple[str, str | None]]:
    return [(header["name"], header["value"]) for header in record["headers"]]


def scheduler_of(node: Node) -> int | None:
    """The process id of a node's scheduler, while that runs."""
    assert node.broker.process
    for children in pathlib.Path(f"/proc/{node.broker.process.pid}/task").glob("*/children"):
        try:
            for pid in children.read_text().split():
                if pathlib.Path(f"/proc/{pid}/comm").read_text() == "corelog-sched\n":
                    return int(pid)
        except OSError:
            continue
    return None


@dataclasses.dataclass
class Schedule:
    """A holding topic and its target. Each record has a value of its own."""

    node: Node
    target: str
    # By each record's value.
    due_ms: dict[str, int] = dataclasses.field(default_factory=dict)

    @property
    def name(self) -> str:
        return f"{self.target}.later"

    def create(self, *configs: str) -> "Schedule":
        """Creates only the holding topic."""
        create(self.node, self.name, f"{TARGET}={self.target}", *configs)
        return self

    def alter(self, *configs: str) -> None:
        self.node.cli("config", "set", "topic", self.name, *configs)

    def add(self, producer: Producer, value: str, due_ms: int, **fields: Any) -> None:
        """Gives a record to a producer. Without `headers` it gets a `deliver-at`."""
        self.due_ms[value] = due_ms
        producer.produce(self.name, value, **{"headers": {"deliver-at": str(due_ms)}} | fields)

    def hold(self, delays_ms: dict[str, int], *, has_keys: bool = False) -> None:
        """Writes these values, which are due after these delays."""
        start, lines = now_ms(), []
        for value, delay in delays_ms.items():
            self.due_ms[value] = start + delay
            headers = [{"name": "deliver-at", "value": str(start + delay)}]
            key = value if has_keys else None
            lines.append(json.dumps({"key": key, "value": value, "headers": headers}))
        self.node.cli("produce", self.name, "--json", input="\n".join(lines))

    def sent(self) -> list[Record]:
        """The target's committed records, none of which may have come early."""
        tries = []

        def is_read() -> bool:
            # It fails while a killed scheduler's transaction is open.
            tries.append(self.node.attempt("consume", self.target, "-o", "json"))
            return bool(tries[-1].returncode == 0)

        eventually(is_read, True, f"a read of {self.target}")
        records = [json.loads(line) for line in tries[-1].stdout.splitlines()]
        now = now_ms()
        early = [one for one in records if min(one["timestamp"], now) < self.due_ms[one["value"]]]
        expect(early, [], "the records that are early")
        return records

    def values(self) -> list[str]:
        return [record["value"] for record in self.sent()]

    def await_values(self, *values: str) -> None:
        eventually(self.values, list(values), f"the records of {self.target}")

    def metric(self, name: str) -> float | None:
        text = self.node.metrics.get("/metrics").body.decode()
        series = rf'^corelog_scheduled_{name}\{{[^}}]*topic="{re.escape(self.name)}"[^}}]*\}} (\S+)'
        found = re.search(series, text, re.MULTILINE)
        return float(found[1]) if found else None

    def await_metric(self, name: str, value: int) -> None:
        eventually(lambda: self.metric(name), value, f"{name} of {self.name}")


def schedule(node: Node, target: str, *configs: str, partitions: int = 1) -> Schedule:
    """Creates a target with so many partitions, and a holding topic with these configs."""
    create(node, target, partitions=partitions)
    return Schedule(node, target).create(*configs)


def let_pass(node: Node, delay_ms: int = 500) -> None:
    """Returns when the scheduler knows the present topics, and has sent a new record."""
    witness = schedule(node, f"witness-{next(witnesses)}")
    witness.hold({"witness": delay_ms})
    witness.await_values("witness")
