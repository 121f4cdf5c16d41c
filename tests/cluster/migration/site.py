"""A Kafka cluster with SASL and ACLs, whose nodes can be replaced."""

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from tests.cluster.ports import free_port

from .. import CACHE, install
from ..launch import TIMEOUTS, Cluster
from ..nodes import (
    JVM,
    ApacheController,
    CorelogBroker,
    CorelogController,
    CorelogNode,
    JavaBroker,
    Node,
    Settings,
)
from ..security import ADMIN, CLIENT, Security

MECHANISM = "SCRAM-SHA-512"
MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required"
OLD_JVM = [*JVM, "-Xmx256m", "-cp", f"{CACHE}/old-kafka/*"]
# Kafka's defaults apply.
UNSET = [*TIMEOUTS, "replica.lag.time.max.ms", "replica.socket.timeout.ms",
         "controller.quorum.auto.join.enable", "connections.max.reauth.ms"]
SETTINGS: Settings = {
    "min.insync.replicas": 2, "log.cleaner.backoff.ms": 2000,
    "delegation.token.secret.key": "of-the-drill",
    # Both kinds of controllers then leave a snapshot and a log behind it.
    "metadata.log.max.record.bytes.between.snapshots": 20_000}


class ScramSecurity(Security):
    def librdkafka(self, user: str) -> dict[str, str]:
        return {"security.protocol": "SASL_SSL", "ssl.ca.location": str(self.ca),
                "sasl.mechanism": MECHANISM, "sasl.username": user, "sasl.password": self.password}

    def java(self) -> Settings:
        return {"security.protocol": "SASL_SSL", "sasl.mechanism": MECHANISM,
                "ssl.truststore.type": "PEM", "ssl.truststore.location": self.ca,
                "sasl.jaas.config": f'{MODULE} username="{CLIENT}" password="{self.password}";'}


class Site(Cluster):
    """Applications log in by SCRAM, nodes by PLAIN, and the operator by a certificate."""

    security: ScramSecurity

    def __init__(self, binary: Path, directory: str, is_old: bool = False, kind: str = "java",
                 **more: Any) -> None:
        super().__init__(binary, directory, (kind,) * 3, has_broker_listener=True,
                         **more)
        self.security = ScramSecurity(self.directory / "security", "SASL_SSL")
        self.is_old, self.admits_java = is_old, True
        self.user_ports = {node_id: free_port() for node_id in range(1, 10)}

    @property
    def bootstrap(self) -> str:
        """All brokers of the drill, as a DNS name would list them in turn."""
        return ",".join(f"127.0.0.1:{port}" for port in self.user_ports.values())

    def operator_flags(self) -> list[str]:
        running = ",".join(node.address for node in self.brokers if node.is_running)
        return ["--bootstrap-server", running,
                "--command-config", str(self.security.properties(ADMIN))]

    def configure(self, node: Node) -> None:
        super().configure(node)
        node.settings = {
            name: value for name, value in node.settings.items() if name not in UNSET} | SETTINGS
        if node in self.brokers:
            users = f",USERS://{node.host}:{self.user_ports[node.id]}"
            for name, more in [("listeners", users), ("advertised.listeners", users),
                               ("listener.security.protocol.map", ",USERS:SASL_SSL")]:
                node.settings[name] = f"{node.settings[name]}{more}"
            node.settings |= {
                "broker.rack": f"rack-{node.id % 3}",
                "listener.name.users.sasl.enabled.mechanisms": MECHANISM,
                f"listener.name.users.{MECHANISM.lower()}.sasl.jaas.config": f"{MODULE};"}
        if self.is_old:
            node.jvm = OLD_JVM

    def format_controller(
            self, node: Node, quorum: Sequence[str], features: Sequence[str] = ()) -> None:
        if not self.is_old:
            super().format_controller(node, quorum, features)
            return
        node.write_properties()
        subprocess.run([*OLD_JVM, "kafka.tools.StorageTool", "format", "--cluster-id", self.id,
                        "--config", node.properties], check=True, capture_output=True)

    def new_broker(self, kind: str, node_id: int | None = None) -> Node:
        node_id = node_id or len(self.brokers) + 1
        directory = self.directory / f"broker-{node_id}"
        self.brokers.append(JavaBroker(node_id, directory) if kind == "java"
                            else CorelogBroker(node_id, directory, self.binary))
        return self.brokers[-1]

    def successors(self) -> list[Node]:
        """A controller of the other kind for each one, with its id, address and settings."""
        nodes: list[Node] = []
        for old in self.controllers:
            if isinstance(old, CorelogNode):
                new: Node = ApacheController(old.id, self.directory / f"returned-{old.id}")
                new.settings = dict(old.settings)
            else:
                new = CorelogController(old.id, self.directory / f"migrated-{old.id}", self.binary)
                new.settings = old.settings | {
                    "http.listener": f"{new.host}:{old.controller_port + 1}"}
            new.settings["controller.quorum.bootstrap.servers"] = self.quorum
            new.settings.pop("controller.quorum.voters", None)
            new.jvm = old.jvm
            new.port = new.controller_port = old.controller_port
            new.settings["log.dirs"] = new.data
            if isinstance(new, ApacheController):
                new.settings["log.dirs"] = f"{new.data},{new.data.with_name('second')}"
            new.secure(self.security)
            new.write_properties()
            nodes.append(new)
        return nodes


def install_old_kafka() -> None:
    install("old-kafka")
