"""Clusters that serve the schema registry, and requests to it."""

import contextlib
import functools
import http.client
import itertools
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.cluster.ports import free_port

from . import checks
from .admin import PATIENCE_S, NotYet, eventually, require, until
from .checks import Fate, Version
from .launch import Cluster
from .nodes import CorelogNode, Node
from .stage import Stage

TOPIC, LISTENER = "_schemas", "schema.registry.listener"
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


def child(node: Node, command: str = "run-services") -> int:
    assert node.process is not None
    lists = Path(f"/proc/{node.process.pid}/task").glob("*/children")
    with contextlib.suppress(OSError):
        for pid in "".join(path.read_text() for path in lists).split():
            if command in Path(f"/proc/{pid}/cmdline").read_text():
                return int(pid)
    raise NotYet(f"{node} has no child process")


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
