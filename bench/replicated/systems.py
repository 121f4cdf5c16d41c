"""The compared clusters: the cluster tests' launcher, with production settings."""

import os
from dataclasses import dataclass
from pathlib import Path

from tests.cluster import CACHE
from tests.cluster.launch import COMBINED, Cluster
from tests.cluster.machine import Link
from tests.cluster.nodes import JARS, NEWEST_KAFKA, JavaBroker, Node, Settings

from .common import CORES, RETENTION
from .scram import ScramListener

SYSTEMS = ("corelog", "kafka")
BROKERS = 3
MACHINE_MIB = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20
# Corelog's smallest memory.per.core.
MIN_CORE_MIB = 64

# The launcher's other settings shorten timeouts and shrink pools and journals for tests.
WIRING = {
    "process.roles", "node.id", "log.dirs", "listeners", "advertised.listeners", "http.listener",
    "controller.listener.names", "controller.quorum.voters", "listener.security.protocol.map",
    "inter.broker.listener.name",
}
SINGLE_NODE_WIRING = {"node.id", "log.dirs", "http.listener"}
# By default Kafka deletes nothing in its first 30 s. The delay is also that of deleted topics.
KAFKA_DELETION: Settings = {"log.initial.task.delay.ms": 500, "log.segment.delete.delay.ms": 100}
# The length of a latency measurement beside background work. As by default, Kafka keeps a deleted
# topic's files beyond that time, but the next load need not wait a minute for their removal.
PROBE_S = 6
KAFKA_LATE_DELETION = KAFKA_DELETION | {"log.segment.delete.delay.ms": (PROBE_S + 2) * 1000}
# As in bench/rivals/kafka/start.
PRODUCTION_JVM = [
    "java", "-XX:MetaspaceSize=96m", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35", "-XX:G1HeapRegionSize=16M",
    "-XX:MinMetaspaceFreeRatio=50", "-XX:MaxMetaspaceFreeRatio=80",
    "-XX:+ExplicitGCInvokesConcurrent", "-Djava.awt.headless=true",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{CACHE}/{JARS[NEWEST_KAFKA]}/*",
]
LOG_READY_LINE = "-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info"


def default_memory_mib(nodes: int = BROKERS) -> int:
    """A quarter of a broker's share of the machine, and at most Kafka's recommended heap."""
    return max(min(MACHINE_MIB // nodes // 4, 6144), MIN_CORE_MIB * CORES)


@dataclass(frozen=True)
class Setup:
    corelog: Path
    memory_mib: int
    corelog_settings: Settings
    has_default_retention: bool = False
    # Mutual TLS between the nodes, and TLS with SCRAM for the loads.
    is_secured: bool = False


class BenchCluster(Cluster):
    """Nodes of one system on loopback, each a broker and a controller.

    With `tmpfs`, Corelog keeps all its data there, and Kafka has a second log directory there.
    """

    def __init__(self, system: str, setup: Setup, directory: Path, *, is_idle: bool,
                 has_links: bool = False, nodes: int = BROKERS) -> None:
        kind = "java" if system == "kafka" else "corelog"
        super().__init__(setup.corelog, directory, [kind] * nodes, controller_kind=COMBINED,
                         features=(), is_static=True, kafka=NEWEST_KAFKA,
                         security="SSL" if setup.is_secured else None)
        self.scram = ScramListener(self.security) if self.security else None
        self.setup, self.is_idle, self.has_links = setup, is_idle, has_links
        self.is_kafka = system == "kafka"
        self.tmpfs: Path | None = None

    def start(self) -> None:
        super().start()
        if self.scram:
            self.scram.add_user(self.brokers)

    def client_flags(self) -> list[str]:
        first = self.brokers[0]
        return self.scram.client_flags(first) if self.scram else ["--bootstrap", first.address]

    def log_dir(self, node: Node, is_on_tmpfs: bool) -> Path:
        return self.tmpfs / str(node.id) if self.tmpfs and is_on_tmpfs else node.data

    def read_id(self) -> None:
        """Corelog's `meta.properties` may be on tmpfs."""
        if self.tmpfs is None:
            super().read_id()

    def new_broker(self, kind: str, node_id: int | None = None) -> Node:
        """With `has_links` it gets a network namespace, in which packets can be dropped."""
        node = super().new_broker(kind, node_id)
        if self.has_links:
            node.link = Link(node.directory / "net")
            node.host = node.link.host
        return node

    def prepare(self) -> None:
        super().prepare()
        self.tool_host.stop()  # type: ignore[no-untyped-call]

    def retention(self) -> Settings:
        if self.setup.has_default_retention:
            return KAFKA_LATE_DELETION if self.is_kafka else {}
        return {} if self.is_idle else RETENTION | (KAFKA_DELETION if self.is_kafka else {})

    def configure(self, node: Node) -> None:
        super().configure(node)
        node.settings = {name: value for name, value in node.settings.items()
                         if name in WIRING or name.startswith("ssl.")}
        if self.scram:
            self.scram.configure(node)
            # Each offered rate has new groups.
            node.settings["group.initial.rebalance.delay.ms"] = 0
        mib = self.setup.memory_mib
        node.settings |= self.retention()
        if self.tmpfs:
            path = self.log_dir(node, is_on_tmpfs=True)
            node.settings["log.dirs"] = f"{node.data},{path}" if self.is_kafka else path
        if isinstance(node, JavaBroker):
            for topic in "offsets.topic", "share.coordinator.state.topic":
                node.settings[f"{topic}.replication.factor"] = len(self.kinds)
            node.settings["share.coordinator.state.topic.min.isr"] = min(len(self.kinds), 2)
            # A fixed heap would decide an idle broker's resident size.
            initial_heap = [] if self.is_idle else [f"-Xms{mib}m"]
            node.jvm = [*PRODUCTION_JVM, *initial_heap, f"-Xmx{mib}m", LOG_READY_LINE]
        elif len(self.kinds) == 1:
            node.settings = {name: node.settings[name] for name in SINGLE_NODE_WIRING}
            node.settings["listeners"] = f"PLAINTEXT://{node.address}"
            node.settings |= self.retention() | self.setup.corelog_settings
        else:
            node.settings["memory.per.core"] = f"{mib // CORES}MiB"
            node.settings |= self.setup.corelog_settings
