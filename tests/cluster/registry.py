"""The schema registry under faults, with a writer and a reader on each of three nodes."""

import contextlib
import functools
import http.client
import itertools
import json
import os
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

from tests.clients.suite.report import Report
from tests.cluster.ports import free_port

from . import checks
from .admin import PATIENCE_S, NotYet, eventually, require, until
from .checks import Fate, Version
from .client import Client, client_settings
from .faults import hosts, link
from .launch import ARRANGEMENTS, Cluster
from .machine import ALL
from .nodes import CorelogNode, Node, Settings, kill_together
from .stage import Options, Stage

TOPIC, LISTENER = "_schemas", "schema.registry.listener"
# The cleaner runs all the time, and tombstones go after a second.
SETTINGS: Settings = {
    "log.roll.ms": 300, "log.cleaner.backoff.ms": 200, "log.cleaner.delete.retention.ms": 1000,
    "log.cleaner.min.cleanable.ratio": 0.001, "min.insync.replicas": 2,
    "broker.session.timeout.ms": 4000, "broker.heartbeat.interval.ms": 500}
NO_SUBJECT, SUBJECT_SOFT_DELETED, NOT_PERMITTED = 40401, 40404, 42205
PAGE = 500
CHILD_ENDED = "the process of the services has ended"


def enable(node: Node) -> None:
    node.settings[LISTENER] = f"{node.host}:{free_port()}"


def request(node: Node, method: str, path: str, body: object = None) -> tuple[int, Any]:
    """The error code or 0, and the JSON. Raises NotYet for what a client would repeat."""
    connection = http.client.HTTPConnection(str(node.settings[LISTENER]), timeout=PATIENCE_S)
    try:
        connection.request(method, path, None if body is None else json.dumps(body),
                           {"Content-Type": "application/json"})
        response = connection.getresponse()
        found = json.loads(response.read())
    except TimeoutError:
        raise checks.Anomaly(checks.STUCK, f"{node} does not respond to {method} {path}") from None
    except (OSError, http.client.HTTPException) as error:
        raise NotYet(f"{method} {path} at {node}: {error!r}") from error
    finally:
        connection.close()
    require(response.status < 500, f"{method} {path} at {node}: {found}")
    return (0 if response.status == 200 else found["error_code"]), found


def call(node: Node, method: str, path: str, body: object = None, if_repeated: int = 0) -> Any:
    """Repeats a request until it succeeds. A repetition may get the error `if_repeated`."""
    attempts = itertools.count()

    def attempt() -> Any:
        permitted = if_repeated if next(attempts) else 0
        code, found = request(node, method, path, body)
        assert code in (0, permitted), f"{method} {path} at {node}: {found}"
        return found

    return until(attempt, pause_s=0.1)


def schema(name: str) -> str:
    """In its canonical form. Each of these can read all others."""
    fields = [{"name": name, "type": "int", "default": 0}]
    return json.dumps({"type": "record", "name": "R", "fields": fields}, separators=(",", ":"))


def listed(node: Node, query: str) -> Iterator[Version]:
    for offset in itertools.count(0, PAGE):
        page = call(node, "GET", f"/schemas?{query}&offset={offset}&limit={PAGE}")
        yield from (Version(it["subject"], it["version"], it["id"], it["schema"]) for it in page)
        if len(page) < PAGE:
            return


def fates_at(node: Node) -> dict[Version, Fate]:
    return (dict.fromkeys(listed(node, "deleted=true"), Fate.SOFT_DELETED)
            | dict.fromkeys(listed(node, "deleted=false"), Fate.LIVE))


class Registries(Cluster):
    """Every Corelog node serves the registry. `fates` has each acknowledged version."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.fates: dict[Version, Fate] = {}
        self.numbers = itertools.count()

    def configure(self, node: Node) -> None:
        super().configure(node)
        if isinstance(node, CorelogNode):
            enable(node)

    def register(self, node: Node, subject: str = "", name: str = "") -> Version:
        """By default a new schema in a new subject."""
        fresh = f"n{next(self.numbers)}_"
        subject, text = subject or fresh, schema(name or fresh)
        found = call(node, "POST", f"/subjects/{subject}/versions", {"schema": text})
        version = Version(subject, found["version"], found["id"], text)
        self.fates[version] = Fate.LIVE
        return version

    def delete(self, node: Node, version: Version, fate: Fate) -> None:
        path = f"/subjects/{version.subject}"
        call(node, "DELETE", path, if_repeated=SUBJECT_SOFT_DELETED)
        if fate == Fate.GONE:
            call(node, "DELETE", f"{path}?permanent=true", if_repeated=NO_SUBJECT)
        self.fates[version] = fate

    def check(self) -> None:
        """No change may be in flight."""
        checks.check_ids(self.fates)
        eventually(lambda: checks.check_schemas(
            self.fates, {str(node): fates_at(node) for node in self.brokers}), 20)


def registries(stage: Stage) -> Registries:
    assert isinstance(stage.cluster, Registries)
    return stage.cluster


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


def child(node: Node, command: str = "run-services") -> int:
    assert node.process is not None
    lists = Path(f"/proc/{node.process.pid}/task").glob("*/children")
    with contextlib.suppress(OSError):
        for pid in "".join(path.read_text() for path in lists).split():
            if command in Path(f"/proc/{pid}/cmdline").read_text():
                return int(pid)
    raise NotYet(f"{node} has no child process")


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
    "kill/children": kill_children,
    "kill/leader": functools.partial(kill, leader),
    "partition/leader": functools.partial(partition, leader),
    "kill/follower": functools.partial(kill, follower),
    "partition/follower": functools.partial(partition, follower),
    "mute/leader": functools.partial(partition, leader, incoming=None),
    "pause/leader": pause_leader,
    "kill/all": kill_all}
QUICK = list(FAULTS)[:3]


def survive(fault: str, stage: Stage) -> None:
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


def compact(stage: Stage) -> None:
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


def expect_read_only(stage: Stage, node: Node, other: Node) -> None:
    """The `other` broker has no conditional append. While it leads, `node` only reads."""
    def lead(first: Node) -> None:
        rest = [one.id for one in stage.cluster.brokers if one is not first]
        stage.admin.reassign(TOPIC, [[first.id, *rest]])
        stage.admin.settle()

    path, known, new = "/subjects/s/versions", {"schema": schema("a")}, {"schema": schema("b")}
    stage.admin.create(TOPIC, [[node.id]], cleanup_policy="compact")
    first = call(node, "POST", path, known)["id"]
    lead(other)
    for method, target, body in (("POST", path, new), ("DELETE", "/subjects/s", None)):
        code, found = until(functools.partial(request, node, method, target, body))
        assert code == NOT_PERMITTED, found
        assert all(word in found["message"] for word in ("read-only", TOPIC, "upgrade")), found
    assert call(node, "POST", path, known)["id"] == first
    assert call(node, "GET", path) == [1]
    lead(node)
    assert call(node, "POST", path, new)["id"] == first + 1


def run(report: Report, options: Options, rounds: int = 1, is_quick: bool = False) -> None:
    for number in range(1, rounds + 1):
        with Stage(report, options, f"registry/round-{number}", is_loaded=False, make=Registries,
                   settings=SETTINGS, **ARRANGEMENTS["combined"]) as stage:
            for fault in QUICK if is_quick else FAULTS:
                stage.test(fault, functools.partial(survive, fault))
            stage.test("compaction", compact)
    if not is_quick:
        with Stage(report, options, "registry", is_loaded=False, is_isolated=False,
                   make=Registries, **ARRANGEMENTS["corelog-leads"]) as stage:
            stage.test("java-leads", lambda it: expect_read_only(it, *it.cluster.brokers[:2]))
