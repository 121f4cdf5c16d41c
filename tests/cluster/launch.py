"""Configures, formats and starts a cluster. Needs only Python's standard library."""

import fcntl
import os
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from peer import Peer

from . import CACHE, CLIENTS
from .nodes import (
    ARCHIVE,
    JVM,
    Controller,
    CorelogBroker,
    JavaBroker,
    Node,
    Settings,
    java,
    random_id,
)

# The kinds of brokers 1, 2 and 3. Under faults, broker 1 leads and broker 3 coordinates.
ARRANGEMENTS = {
    "corelog": ("corelog", "corelog", "corelog"),
    "corelog-leads": ("corelog", "java", "java"),
    "java-leads": ("java", "corelog", "corelog"),
}
FIRST_CONTROLLER_ID = 101
SESSION_S = 4
LAG_S = 5

COMMON: Settings = {
    "controller.listener.names": "CONTROLLER",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "broker.session.timeout.ms": SESSION_S * 1000,
    "broker.heartbeat.interval.ms": 500,
    "controller.quorum.fetch.timeout.ms": 3000,
    "default.replication.factor": 3,
}
BROKERS: Settings = {
    "process.roles": "broker",
    "replica.lag.time.max.ms": LAG_S * 1000,
    "replica.socket.timeout.ms": LAG_S * 1000,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "group.initial.rebalance.delay.ms": 0,
}
JAVA: Settings = {"num.network.threads": 1, "num.io.threads": 2, "background.threads": 2}
JAVA_BROKERS: Settings = {
    "log.cleaner.dedupe.buffer.size": 8 << 20,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 1000,
}
CORELOG: Settings = {
    "cores": ",".join(map(str, sorted(os.sched_getaffinity(0))[:2])),
    "memory.per.core": "128MiB",
    "journal.file.bytes": "8MiB",
    "journal.files": 2,
    "disk.reserve.bytes": "16MiB",
}
# Corelog implements neither share groups nor streams groups.
FEATURES = ("share.version=0", "streams.version=0")


class Cluster:
    """Apache's controllers and a broker of each of `kinds`, with ids from 1.

        with Cluster(binary, empty_directory) as cluster:
            use(cluster.bootstrap)

    `settings` go to all brokers, `corelog_settings` to Corelog's, and `controller_settings` to the
    controllers. A node's own `settings` take effect at its next start. With `is_isolated` each node
    has its own network namespace and disk where the machine allows it; see machine.py. With
    `is_static` all nodes have `controller.quorum.voters`, and no controller's disk is replaceable.
    """

    def __init__(
            self, binary: Path | str, directory: Path | str,
            kinds: Sequence[str] = ARRANGEMENTS["corelog"], *, controllers: int = 1,
            settings: Settings | None = None, corelog_settings: Settings | None = None,
            controller_settings: Settings | None = None, features: Sequence[str] = FEATURES,
            is_isolated: bool = False, is_static: bool = False) -> None:
        self.binary, self.directory = Path(binary).resolve(), Path(directory).resolve()
        self.kinds, self.quorum_size, self.features = kinds, controllers, features
        self.settings, self.corelog_settings = settings or {}, corelog_settings or {}
        self.controller_settings, self.is_isolated = controller_settings or {}, is_isolated
        self.is_static = is_static
        self.id = random_id()
        self.controllers: list[Controller] = []
        self.brokers: list[Node] = []
        self.tool_host = Peer(
            "tools", [*java("256m", "warn"), "ToolHost"], self.directory / "tools.log", None)

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def nodes(self) -> list[Node]:
        return [*self.controllers, *self.brokers]

    @property
    def bootstrap(self) -> str:
        return ",".join(broker.address for broker in self.brokers)

    @property
    def quorum(self) -> str:
        return ",".join(controller.address for controller in self.controllers)

    def broker(self, node_id: int) -> Node:
        return next(broker for broker in self.brokers if broker.id == node_id)

    def start(self) -> None:
        install()
        self.start_controllers()
        self.start_all([self.add_broker(kind) for kind in self.kinds])

    def start_all(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.await_ready()

    def start_controllers(self) -> None:
        for node_id in range(FIRST_CONTROLLER_ID, FIRST_CONTROLLER_ID + self.quorum_size):
            self.controllers.append(Controller(node_id, self.directory / f"controller-{node_id}"))
            if self.is_isolated:
                self.controllers[-1].isolate()
        voters = ",".join(f"{node.id}@{node.address}:{random_id()}" for node in self.controllers)
        initial = [] if self.is_static else ["--initial-controllers", voters]
        features = [word for feature in self.features for word in ("--feature", feature)]
        for node in self.controllers:
            node.settings = self.base_settings(node, "CONTROLLER") | JAVA | {
                "process.roles": "controller",
                "auto.leader.rebalance.enable": "false",
                # A controller with a new disk replaces its earlier self among the voters.
                "controller.quorum.auto.join.enable": str(not self.is_static).lower(),
            } | self.controller_settings
            self.format_controller(node, *initial, *features)
        self.start_all(self.controllers)

    def base_settings(self, node: Node, listener: str) -> Settings:
        voters = ",".join(f"{one.id}@{one.address}" for one in self.controllers)
        quorum: Settings = ({"controller.quorum.voters": voters} if self.is_static
                            else {"controller.quorum.bootstrap.servers": self.quorum})
        return COMMON | quorum | {
            "node.id": node.id,
            "log.dirs": node.data,
            "listeners": f"{listener}://{node.address}",
            "advertised.listeners": f"{listener}://{node.address}",
        }

    def add_broker(self, kind: str, node_id: int | None = None) -> Node:
        """A further broker, formatted and not started."""
        number = len(self.brokers) + 1
        directory = self.directory / f"broker-{number}"
        node = (JavaBroker(node_id or number, directory) if kind == "java"
                else CorelogBroker(node_id or number, directory, self.binary))
        self.brokers.append(node)
        if self.is_isolated:
            node.isolate()
        node.settings = self.base_settings(node, "PLAINTEXT") | BROKERS
        node.settings["broker.rack"] = f"rack-{node.id}"
        if isinstance(node, JavaBroker):
            node.settings |= JAVA | JAVA_BROKERS | self.settings
            node.format(self.id)
        else:
            node.settings |= CORELOG | {"http.listener": node.http_address}
            node.settings |= self.settings | self.corelog_settings
        return node

    def format_controller(self, node: Node, *options: str) -> None:
        node.write_properties()
        self.tool("kafka.tools.StorageTool", "format", "--cluster-id", self.id,
                  "--config", str(node.properties), *options)

    def replace_disk(self, node: Node) -> None:
        """Empties the directory of a stopped node, and formats it as an operator would."""
        node.wipe()
        if isinstance(node, Controller):
            self.format_controller(node, "--no-initial-controllers")
        elif isinstance(node, JavaBroker):
            node.format(self.id)

    def tool(self, main: str, *arguments: str) -> str:
        """The output of one of Kafka's tools, which must succeed. All run in one JVM."""
        status, output, _ = self.tool_host.call("run", main=main, arguments=arguments, input="")
        assert status == 0, f"{main} {' '.join(arguments)} ended with status {status}: {output}"
        return str(output)

    def close(self) -> None:
        """Kills all processes, and leaves their files."""
        self.tool_host.stop()
        for node in reversed(self.nodes):
            node.close()


def install() -> None:
    """Fetches the jars, and builds a class data archive, which halves a JVM's start."""
    script = CLIENTS.parent.parent / "scripts/lib/client-tests.sh"
    CACHE.mkdir(exist_ok=True)
    with open(ARCHIVE.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run([script, CACHE, "jars", "java"], check=True)
        if not ARCHIVE.exists() or ARCHIVE.stat().st_mtime < (CACHE / "jars.stamp").stat().st_mtime:
            with tempfile.TemporaryDirectory() as directory:
                ArchivingNode(1, Path(directory) / "node").run()


class ArchivingNode(Node):
    """A broker and controller in one JVM, which archives its classes when it exits."""

    kind = "Apache Kafka"

    def command(self) -> list[str]:
        return [*JVM, "-Xmx256m", f"-XX:ArchiveClassesAtExit={ARCHIVE}", "-cp", f"{CACHE}/jars/*",
                "kafka.Kafka", str(self.properties)]

    def run(self) -> None:
        controller = f"{self.host}:{self.port + 1}"
        self.settings = JAVA | JAVA_BROKERS | {
            "process.roles": "broker,controller",
            "node.id": self.id,
            "log.dirs": self.data,
            "listeners": f"PLAINTEXT://{self.address},CONTROLLER://{controller}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": f"{self.id}@{controller}",
        }
        self.write_properties()
        subprocess.run(
            [*JVM, "-cp", f"{CACHE}/jars/*", "kafka.tools.StorageTool", "format",
             "--cluster-id", random_id(), "--config", self.properties],
            check=True, capture_output=True)
        try:
            self.start()
            self.stop()
        finally:
            self.close()
