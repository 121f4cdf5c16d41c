"""Configures, formats and starts a cluster. Needs only Python's standard library."""

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import NotRequired, Self, TypedDict

from tests.clients.suite.peer import Peer
from tests.cluster.ports import free_port

from .nodes import (
    USUAL_KAFKA,
    ApacheController,
    CorelogBroker,
    CorelogController,
    CorelogNode,
    JavaBroker,
    Node,
    Settings,
    java,
    random_id,
)
from .security import ADMIN, AUTHORIZER, Security
from .single import install_kafka


class Arrangement(TypedDict):
    """Arguments of a `Cluster`."""

    kinds: tuple[str, ...]
    controller_kind: NotRequired[str]
    controllers: NotRequired[int]
    is_static: NotRequired[bool]


APACHE, OWN, COMBINED = "apache", "corelog", "combined"
CORELOGS = ("corelog",) * 3
# Under faults, broker 1 leads and broker 3 coordinates.
ARRANGEMENTS: dict[str, Arrangement] = {
    "corelog": {"kinds": CORELOGS},
    "corelog-leads": {"kinds": ("corelog", "java", "java")},
    "java-leads": {"kinds": ("java", "corelog", "corelog")},
    "combined": {"kinds": CORELOGS, "controller_kind": COMBINED, "is_static": True},
    "java-under-corelog": {"kinds": ("java",) * 3, "controller_kind": OWN, "controllers": 3},
}
FIRST_CONTROLLER_ID = 101
SESSION_S = 4
LAG_S = 5

COMMON: Settings = {
    "controller.listener.names": "CONTROLLER",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "default.replication.factor": 3,
    # Kafka's default, so that all arrangements agree. Topics set their own minimum.
    "min.insync.replicas": 1,
}
# A cluster of combined nodes keeps the defaults.
TIMEOUTS: Settings = {
    "broker.session.timeout.ms": SESSION_S * 1000,
    "broker.heartbeat.interval.ms": 500,
    "controller.quorum.fetch.timeout.ms": 3000,
}
# For the tests that elect preferred leaders themselves.
NO_REBALANCE: Settings = {"auto.leader.rebalance.enable": "false"}
BROKERS: Settings = {
    "replica.lag.time.max.ms": LAG_S * 1000,
    "replica.socket.timeout.ms": LAG_S * 1000,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "share.coordinator.state.topic.num.partitions": 3,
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


class Cluster:
    """Controllers, and a broker of each of `kinds` with ids from 1.

        with Cluster(binary, empty_directory) as cluster:
            use(cluster.bootstrap)

    `controller_kind` is APACHE or OWN for that many `controllers` in processes of their own. With
    COMBINED each of these brokers is a controller too, and is in both lists.

    `settings` go to all brokers, `corelog_settings` to Corelog's, and `controller_settings` to the
    controllers. A node's own `settings` take effect at its next start. With `is_isolated` each node
    has its own network namespace and disk where the machine allows it; see machine.py. With
    `is_static` all nodes have `controller.quorum.voters`: Corelog's are then not formatted, and the
    disks of Apache's controllers are not replaceable. With `is_standalone` only the first one is a
    voter. With `has_broker_listener` brokers reach each other on a listener of their own. With
    `security` they do too, by that protocol; clients need certificates, and ACLs are on.
    `kafka` is the release of the Java nodes and tools.
    """

    # Clients' errors that come from a bug of Apache Kafka, in a cluster without a Corelog node.
    known_errors: tuple[str, ...] = ()

    def __init__(
            self, binary: Path | str, directory: Path | str, kinds: Sequence[str] = CORELOGS, *,
            controllers: int = 1, controller_kind: str = APACHE,
            settings: Settings | None = None, corelog_settings: Settings | None = None,
            controller_settings: Settings | None = None, features: Sequence[str] = (),
            is_isolated: bool = False, is_static: bool = False, is_standalone: bool = False,
            has_broker_listener: bool = False, security: str | None = None,
            kafka: str = USUAL_KAFKA) -> None:
        self.binary, self.directory = Path(binary).resolve(), Path(directory).resolve()
        self.kinds, self.quorum_size, self.features = kinds, controllers, features
        self.settings, self.corelog_settings = settings or {}, corelog_settings or {}
        self.controller_settings, self.is_isolated = controller_settings or {}, is_isolated
        self.is_static, self.is_standalone = is_static, is_standalone
        self.controller_kind, self.kafka = controller_kind, kafka
        self.admits_java = "java" in kinds
        self.has_broker_listener = has_broker_listener or security is not None
        self.security = Security(self.directory / "security", security) if security else None
        self.id = random_id()
        self.controllers: list[Node] = []
        # The controllers that are not meant to be voters at present.
        self.non_voters: set[Node] = set()
        self.brokers: list[Node] = []
        self.tool_host = Peer(
            "tools", [*java("256m", "warn", kafka), "ToolHost"], self.directory / "tools.log", None)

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
        return list(dict.fromkeys([*self.controllers, *self.brokers]))

    @property
    def voters(self) -> list[Node]:
        return [node for node in self.controllers if node not in self.non_voters]

    @property
    def is_combined(self) -> bool:
        return self.controller_kind == COMBINED

    @property
    def has_own_controllers(self) -> bool:
        return isinstance(self.controllers[0], CorelogNode)

    @property
    def bootstrap(self) -> str:
        return ",".join(broker.address for broker in self.brokers)

    @property
    def quorum(self) -> str:
        return ",".join(controller.controller_address for controller in self.controllers)

    def operator_flags(self) -> list[str]:
        """For Corelog's commands: `--bootstrap` first, and a super user's login."""
        login = ["--command-config", str(self.security.properties(ADMIN))] if self.security else []
        return ["--bootstrap", self.bootstrap, *login]

    def broker(self, node_id: int) -> Node:
        return next(broker for broker in self.brokers if broker.id == node_id)

    def start(self) -> None:
        self.prepare()
        self.start_all(self.controllers)
        self.start_all([node for node in self.brokers if node not in self.controllers])
        self.read_id()

    def read_id(self) -> None:
        """Nodes that were not formatted have chosen the cluster id themselves."""
        meta = (self.controllers[0].data / "meta.properties").read_text()
        self.id, = re.findall(r"(?m)^cluster\.id=(.*)", meta)

    def start_all(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.await_ready()

    def prepare(self) -> None:
        """Creates, configures and formats the nodes."""
        install_kafka(self.kafka)
        if self.is_combined:
            self.controllers = [self.new_broker(kind) for kind in self.kinds]
            for node in self.controllers:
                node.controller_port = free_port()
        else:
            for number in range(self.quorum_size):
                self.new_controller(FIRST_CONTROLLER_ID + number)
        if self.is_standalone:
            self.non_voters = set(self.controllers[1:])
        voters = ",".join(
            f"{node.id}@{node.controller_address}:{random_id()}" for node in self.controllers)
        for node in self.controllers:
            self.configure(node)
            if self.is_standalone:
                is_first = node not in self.non_voters
                quorum = ["--standalone" if is_first else "--no-initial-controllers"]
            else:
                quorum = ["--initial-controllers", voters]
            features = [word for feature in self.features for word in ("--feature", feature)]
            self.format_controller(node, quorum, features)
        if not self.is_combined:
            for kind in self.kinds:
                self.add_broker(kind)

    def new_controller(self, node_id: int) -> Node:
        directory = self.directory / f"controller-{node_id}"
        node = (ApacheController(node_id, directory) if self.controller_kind == APACHE
                else CorelogController(node_id, directory, self.binary))
        self.controllers.append(node)
        if self.is_isolated:
            node.isolate()
        return node

    def new_broker(self, kind: str, node_id: int | None = None) -> Node:
        number = len(self.brokers) + 1
        directory = self.directory / f"broker-{number}"
        node = (JavaBroker(node_id or number, directory) if kind == "java"
                else CorelogBroker(node_id or number, directory, self.binary))
        self.brokers.append(node)
        if self.is_isolated:
            node.isolate()
        return node

    def add_broker(self, kind: str, node_id: int | None = None) -> Node:
        """A further broker, formatted and not started."""
        node = self.new_broker(kind, node_id)
        self.configure(node)
        if isinstance(node, JavaBroker):
            node.format(self.id)
        return node

    def add_controller(self, node_id: int) -> Node:
        """A further controller of a dynamic quorum: formatted, not started, and no voter."""
        node = self.new_controller(node_id)
        self.non_voters.add(node)
        self.configure(node)
        self.format_controller(node, ["--no-initial-controllers"])
        return node

    def wiring(self, node: Node) -> Settings:
        """The node's roles, directory and listeners, and the addresses of the controllers."""
        roles, listeners, settings = [], [], Settings()
        if node in self.brokers and self.has_broker_listener:
            listeners += [f"CLIENTS://{node.address}", f"BROKERS://{node.host}:{free_port()}"]
            settings["inter.broker.listener.name"] = "BROKERS"
            settings["listener.security.protocol.map"] = (
                "CLIENTS:PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT")
        elif node in self.brokers:
            listeners.append(f"PLAINTEXT://{node.address}")
        if node in self.brokers:
            roles.append("broker")
        if node in self.controllers:
            roles.append("controller")
            listeners.append(f"CONTROLLER://{node.controller_address}")
        if self.is_static:
            settings["controller.quorum.voters"] = ",".join(
                f"{one.id}@{one.controller_address}" for one in self.controllers)
        else:
            settings["controller.quorum.bootstrap.servers"] = self.quorum
        if isinstance(node, CorelogNode):
            settings["http.listener"] = node.http_address
        if self.security is not None:
            protocol = self.security.protocol
            settings |= AUTHORIZER | self.security.node_settings(node.id, node.host) | {
                "listener.security.protocol.map":
                    f"CLIENTS:SSL,BROKERS:{protocol},CONTROLLER:{protocol}"}
            node.secure(self.security)
        return COMMON | settings | {
            "process.roles": ",".join(roles),
            "node.id": node.id,
            "log.dirs": node.data,
            "listeners": ",".join(listeners),
            "advertised.listeners": ",".join(listeners),
        }

    def configure(self, node: Node) -> None:
        if self.kafka != USUAL_KAFKA:
            node.jvm = java("256m", "info", self.kafka)
        node.settings = self.wiring(node) | ({} if self.is_combined else TIMEOUTS)
        if node in self.brokers:
            node.settings |= BROKERS | {"broker.rack": f"rack-{node.id}"}
        if isinstance(node, JavaBroker):
            node.settings |= JAVA | JAVA_BROKERS | self.settings
        elif isinstance(node, CorelogBroker):
            node.settings |= CORELOG | self.settings | self.corelog_settings
        elif isinstance(node, ApacheController):
            node.settings |= JAVA | NO_REBALANCE | {
                # A controller with a new disk replaces its earlier self among the voters.
                "controller.quorum.auto.join.enable": str(not self.is_static).lower(),
            }
        if node in self.controllers:
            node.settings |= self.controller_settings

    def format_controller(
            self, node: Node, quorum: Sequence[str], features: Sequence[str] = ()) -> None:
        """`quorum` has the options of a dynamic quorum, and `features` those for Apache Kafka."""
        if not isinstance(node, CorelogNode):
            node.write_properties()
            self.tool("kafka.tools.StorageTool", "format", "--cluster-id", self.id, "--config",
                      str(node.properties), *([] if self.is_static else quorum), *features)
        elif self.admits_java and self.kafka == USUAL_KAFKA:
            # These brokers do not support the default metadata.version.
            node.format(self.id, *([] if self.is_static else quorum), "--release-version", "4.3")
        elif not self.is_static:
            node.format(self.id, *quorum)

    def replace_disk(self, node: Node) -> None:
        """Empties the directory of a stopped node, and formats it as an operator would."""
        node.wipe()
        if node in self.controllers:
            self.format_controller(node, ["--no-initial-controllers"])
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
