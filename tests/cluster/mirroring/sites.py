"""The clusters at both ends of a mirror."""

import dataclasses
from pathlib import Path
from typing import Any

from ..launch import ARRANGEMENTS, BROKERS, COMBINED, JAVA, JAVA_BROKERS, OWN, Cluster
from ..migration.site import OLD_JVM
from ..migration.zookeeper import ZooKeeper
from ..nodes import NEWEST_KAFKA
from ..queue_stage import QUEUE_SETTINGS
from ..stage import Stage

SETTINGS = QUEUE_SETTINGS | {
    "min.insync.replicas": 2, "log.retention.check.interval.ms": 2000,
    # Two clusters share the machine.
    "broker.session.timeout.ms": 9000, "broker.heartbeat.interval.ms": 2000,
    "controller.quorum.fetch.timeout.ms": 4000, "controller.quorum.election.timeout.ms": 2000,
    "replica.lag.time.max.ms": 10_000, "replica.socket.timeout.ms": 10_000,
    # A promotion waits for the sessions of killed members.
    **{f"group.{kind}.{name}.ms": value for kind in ("share", "streams") for name, value in [
        ("min.session.timeout", 10_000), ("session.timeout", 10_000),
        ("min.heartbeat.interval", 1000), ("heartbeat.interval", 1000)]}}


class ZooKeeperCluster(Cluster):
    """Brokers of Kafka 3.9. They write old message formats only with a protocol before 3.0."""

    # Its coordinator throws if a commit arrives while the transaction is timing out.
    known_errors = ("EndTxn commit failed: Unknown broker error",)

    def prepare(self) -> None:
        keeper = ZooKeeper(1, self.directory / "zookeeper")
        self.controllers = [keeper]
        keeper.isolate()
        keeper.configure()
        for kind in self.kinds:
            node = self.new_broker(kind)
            node.jvm, node.ready_line = OLD_JVM, f"[KafkaServer id={node.id}] started"
            node.settings = BROKERS | JAVA | JAVA_BROKERS | {
                "broker.id": node.id, "log.dirs": node.data, "log.cleaner.backoff.ms": 500,
                "listeners": f"PLAINTEXT://{node.address}", "min.insync.replicas": 2,
                "zookeeper.connect": keeper.address, "zookeeper.session.timeout.ms": 8000,
                "zookeeper.connection.timeout.ms": 60_000, "inter.broker.protocol.version": "2.8"}

    def read_id(self) -> None:
        """No node is formatted with the id."""


# Arguments of a `Stage`.
IDLE: dict[str, Any] = {"is_loaded": False, "settings": SETTINGS}
CORELOG = IDLE | ARRANGEMENTS["combined"]
ISOLATED = CORELOG | {"controller_kind": OWN, "controllers": 3}
SECURED = CORELOG | {"security": "SSL"}
KAFKA = IDLE | {"kinds": ("java",) * 3, "controller_kind": COMBINED, "is_static": True,
                "kafka": NEWEST_KAFKA}
OLD_KAFKA = IDLE | {"kinds": ("java",) * 3, "make": ZooKeeperCluster}


def open_source(stage: Stage, arguments: dict[str, Any], folder: str = "source",
                binary: Path | None = None) -> Stage:
    """A second cluster, which has its files among those of `stage`, and ends with that.

    By default it has the binary with which `stage` has started.
    """
    assert stage.running is not None
    options = dataclasses.replace(stage.options, directory=stage.cluster.directory / folder,
                                  binary=binary or stage.options.binary)
    source = Stage(options, stage.name, **arguments)
    stage.running.callback(source.close, keeps_files=True)
    source.open()
    return source
