"""Clusters with a store, and what their operator does."""

import subprocess
from typing import Any

from tests.cluster.ports import free_port

from .. import registry
from ..admin import EARLIEST_LOCAL, LATEST_TIERED, require, until
from ..commands import COMMAND_S, ask, command, corelog
from ..growing import ONE_REPLICA
from ..launch import ARRANGEMENTS, Cluster
from ..mirroring import sites
from ..mirroring.logs import ends
from ..nodes import Node, Settings
from ..stage import Stage
from .stores import ENVIRONMENT, URL, Minio, install_minio

SETTINGS = sites.SETTINGS | {
    "remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": 200,
    "remote.log.storage.request.timeout.ms": 4000, "remote.log.storage.object.bytes": "32KiB"}
BACKUPS: Settings = {"remote.log.backup.interval.ms": 10_000,
                     "remote.log.manager.task.interval.ms": 1000}
ALONE = ONE_REPLICA | {
    "default.replication.factor": 1, "min.insync.replicas": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1}
LOGINS = {
    "listener.security.protocol.map":
        "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
    "inter.broker.listener.name": "PLAINTEXT", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS", "schema.registry.security.protocol": "PLAINTEXT"}
TOOLS = "org.apache.kafka.tools"
VERIFY = "cluster verify --remote"


class Site(Cluster):
    """Its nodes serve the registry and the REST proxy, and have the keys of `store`. With
    `has_logins` their last listener takes SCRAM users, which need ACLs."""

    def __init__(self, *arguments: Any, has_minio: bool = False, has_logins: bool = False,
                 **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.has_logins = has_logins
        self.store = Minio(self.directory / "minio") if has_minio else None

    def start(self) -> None:
        if self.store:
            self.store.start()
            self.store.create()
        super().start()

    def configure(self, node: Node) -> None:
        super().configure(node)
        registry.enable(node)
        node.environment = ENVIRONMENT
        node.settings["rest.listener"] = f"{node.host}:{free_port()}"
        if self.store:
            node.settings |= self.store.access()
        if self.has_logins:
            listeners = f"{node.settings['listeners']},LOGIN://{node.host}:{free_port()}"
            node.settings |= LOGINS | {"listeners": listeners, "advertised.listeners": listeners}

    def close(self) -> None:
        super().close()
        if self.store:
            self.store.close()


class SharedDirectory(Site):
    """All nodes have one directory as their store."""

    def prepare(self) -> None:
        store = self.directory / "store"
        store.mkdir()
        self.corelog_settings = self.corelog_settings | {URL: f"file://{store}"}
        super().prepare()


# Arguments of a `Stage`. A single node without MinIO has its default store.
THREE: dict[str, Any] = ARRANGEMENTS["combined"] | {
    "make": Site, "is_loaded": False, "is_isolated": False, "settings": SETTINGS}
SINGLE = THREE | {"kinds": ("corelog",), "settings": SETTINGS | ALONE}
# For `staged`.
MINIO: dict[str, Any] = {"has_minio": True, "needs": [install_minio]}


def minio(stage: Stage) -> Minio:
    assert isinstance(stage.cluster, Site) and stage.cluster.store
    return stage.cluster.store


def attempt(stage: Stage, words: str) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(command(stage, words), text=True, capture_output=True, check=False,
                          timeout=COMMAND_S)
    stage.note(f"corelog {words}: {done.returncode} {done.stdout}{done.stderr}")
    return done


def restart(node: Node, changes: Settings | None = None) -> None:
    """This also empties the node's caches."""
    node.stop()
    node.settings |= changes or {}
    node.start()


def expect_store_errors(stage: Stage) -> None:
    for node in stage.cluster.nodes:
        stage.expect_errors(node, "remote|store")


def topic_id(stage: Stage, topic: str) -> str:
    return str(ask(stage, f"topic describe {topic}")["id"])


def tier(stage: Stage, topic: str, local_ms: int = 1, segment_ms: int = 200) -> None:
    corelog(stage, f"config set topic {topic} remote.storage.enable=true segment.ms={segment_ms} "
                   f"local.retention.ms={local_ms}")


def await_offsets(stage: Stage, topic: str, which: int, least: list[int]) -> None:
    def reached() -> None:
        found = ends(stage, topic, which)
        require(all(map(int.__ge__, found, least)),
                f"ListOffsets({which}) of {topic} is {found}, below {least}")

    until(reached, pause_s=0.1)


def await_offload(stage: Stage, *topics: str) -> None:
    """Until the leaders' disks have none of the present records."""
    for topic, least in [(topic, ends(stage, topic)) for topic in topics]:
        await_offsets(stage, topic, EARLIEST_LOCAL, least)


def await_upload(stage: Stage, topic: str, end: int) -> None:
    await_offsets(stage, topic, LATEST_TIERED, [end - 1])
