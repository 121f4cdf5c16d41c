"""One broker that is a cluster by itself, of Corelog or of Apache Kafka.

    with single.corelog(binary, directory, {"num.partitions": 3}) as node:
        use(node.address)

A node is returned before its start, and a change of its `settings` takes effect at the next one.
"""

import subprocess
from pathlib import Path

from . import install
from .nodes import NEWEST_KAFKA, CorelogBroker, Node, Settings, java, random_id

SMALL: Settings = {
    "memory.per.core": "128MiB",
    "journal.file.bytes": "8MiB",
    "journal.files": 2,
    "group.initial.rebalance.delay.ms": 0,
}
ALONE: Settings = {
    "offsets.topic.replication.factor": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
}


def corelog(binary: Path | str, directory: Path, settings: Settings | None = None, *,
            is_small: bool = True, node_id: int = 1) -> CorelogBroker:
    """Corelog with its defaults, but for `settings` and, if it `is_small`, its sizes."""
    node = CorelogBroker(node_id, directory, Path(binary).resolve())
    node.settings = (SMALL if is_small else {}) | {
        "node.id": node.id,
        "log.dirs": node.data,
        "listeners": f"PLAINTEXT://{node.address}",
        "http.listener": node.http_address,
    } | (settings or {})
    return node


def apache(directory: Path, settings: Settings | None = None, *,
           kafka: str = NEWEST_KAFKA) -> Node:
    """Apache Kafka with its defaults, but for `settings`."""
    install("java")
    node = ApacheNode(1, directory)
    node.jvm, node.controller_port = java("1g", "info", kafka), node.port + 1
    node.settings = ALONE | {
        "process.roles": "broker,controller",
        "node.id": node.id,
        "log.dirs": node.data,
        "listeners": f"PLAINTEXT://{node.address},CONTROLLER://{node.controller_address}",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"{node.id}@{node.controller_address}",
    } | (settings or {})
    return node


class ApacheNode(Node):
    """A broker and a controller in one JVM. Its first launch formats it."""

    kind = "Apache Kafka"

    def launch(self) -> None:
        if self.process is None:
            self.write_properties()
            done = subprocess.run(
                [*self.jvm, "kafka.tools.StorageTool", "format", "--ignore-formatted",
                 "--cluster-id", random_id(), "--config", self.properties],
                text=True, capture_output=True, check=False)
            assert done.returncode == 0, f"kafka-storage format: {done.stdout}{done.stderr}"
        super().launch()
