"""One broker that is a cluster by itself, of Corelog or of Apache Kafka.

    with single.corelog(binary, directory, {"num.partitions": 3}) as node:
        use(node.address)

A node is returned before its start, and a change of its `settings` takes effect at the next one.
"""

import fcntl
import functools
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from . import CACHE, install
from .nodes import (
    JARS,
    JVM,
    NEWEST_KAFKA,
    USUAL_KAFKA,
    CorelogBroker,
    Node,
    Settings,
    archive,
    java,
    random_id,
    write_meta,
)

ARCHIVE_S = 900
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
           kafka: str = NEWEST_KAFKA) -> "ApacheNode":
    """Apache Kafka with its defaults, but for `settings`."""
    install_kafka(kafka)
    node = ApacheNode(directory, kafka)
    node.settings |= settings or {}
    return node


class ApacheNode(Node):
    """A broker and a controller in one JVM. Its first launch formats it."""

    kind = "Apache Kafka"

    def __init__(self, directory: Path, kafka: str) -> None:
        super().__init__(1, directory)
        self.jvm, self.controller_port = java("1g", "info", kafka), self.port + 1
        self.template = archive(kafka).with_suffix(".formatted")
        self.settings = ALONE | {
            "process.roles": "broker,controller",
            "node.id": self.id,
            "log.dirs": self.data,
            "listeners": f"PLAINTEXT://{self.address},CONTROLLER://{self.controller_address}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": f"{self.id}@{self.controller_address}",
        }

    def launch(self) -> None:
        paths = [Path(path) for path in str(self.settings["log.dirs"]).split(",")]
        if self.process is None and not (paths[0] / "meta.properties").exists():
            shutil.copytree(self.template, paths[0], dirs_exist_ok=True)
            cluster_id = random_id()
            for path in paths:
                write_meta(path, cluster_id, self.id)
        super().launch()

    def format(self, *options: str) -> None:
        """Runs `kafka-storage format`, which costs a JVM. Only further options need it."""
        self.write_properties()
        done = subprocess.run(
            [*self.jvm, "kafka.tools.StorageTool", "format", "--cluster-id", random_id(),
             "--config", self.properties, *options], text=True, capture_output=True, check=False)
        assert done.returncode == 0, f"kafka-storage format: {done.stdout}{done.stderr}"


@functools.cache
def install_kafka(kafka: str = USUAL_KAFKA) -> None:
    """Fetches the jars. Keeps a formatted directory, and an archive that halves a JVM's start."""
    install("java")
    built, jars = archive(kafka), CACHE / JARS[kafka]
    with open(built.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if built.exists() and built.stat().st_mtime > jars.with_suffix(".stamp").stat().st_mtime:
            return
        with tempfile.TemporaryDirectory(dir=CACHE) as directory:
            node, classes = ApacheNode(Path(directory), kafka), Path(directory, "classes.jsa")
            node.format()
            shutil.rmtree(node.template, ignore_errors=True)
            shutil.copytree(node.data, node.template)
            node.jvm = [*JVM, "-Xmx1g", f"-XX:ArchiveClassesAtExit={classes}", "-cp", f"{jars}/*"]
            with node:
                node.send(signal.SIGTERM)
                # Writing the archive takes far longer than a stop.
                node.await_exit(ARCHIVE_S)
            classes.rename(built)
