"""Three brokers under an Apache controller, in place of the suites' single node."""

import functools
import pathlib
from collections.abc import Sequence
from typing import Any

from tests.clients.suite import answers
from tests.clients.suite.clients import peers
from tests.clients.suite.peer import Peer
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOPICS
from tests.cluster.launch import Cluster
from tests.cluster.nodes import Settings

BROKERS = (1, 2, 3)
MIN_ISR = 2
GROUP, TRANSACTION = 0, 1  # key types of FindCoordinator

# Kafka's defaults, where the fault tests have smaller values.
SESSIONS = {"broker.session.timeout.ms": 9_000, "broker.heartbeat.interval.ms": 2_000}
SETTINGS = SESSIONS | {
    "min.insync.replicas": MIN_ISR,
    "replica.lag.time.max.ms": 30_000,
    "replica.socket.timeout.ms": 30_000,
    "offsets.topic.num.partitions": 50,
    "transaction.state.log.num.partitions": 50,
    "group.initial.rebalance.delay.ms": 3_000,
}
# Room for the largest records, and Corelog's default journal.
CORELOG = {"memory.per.core": "2GiB", "journal.file.bytes": "32MiB", "journal.files": 4}


class Brokers(Cluster):
    """A cluster that tests use like one node: broker 1, from which clients bootstrap.

    Each `kill` takes the next broker.
    """

    def __init__(self, binary: pathlib.Path, directory: pathlib.Path, kind: str,
                 settings: Settings) -> None:
        super().__init__(
            binary, directory, [kind] * len(BROKERS), settings=SETTINGS | settings,
            corelog_settings=CORELOG | settings,
            controller_settings=SESSIONS | {"min.insync.replicas": MIN_ISR})
        self.kind, self.kills = kind, 0
        self.observers: dict[int, Peer] = {}

    @property
    def address(self) -> str:
        return self.broker(1).address

    @property
    def data(self) -> pathlib.Path:
        return self.broker(1).data

    @property
    def log(self) -> pathlib.Path:
        return self.broker(1).log

    def start(self) -> None:
        if self.nodes:
            self.start_all([node for node in self.brokers if not node.is_running])
        else:
            super().start()
            self.observers = self.wires()

    def close(self) -> None:
        for wire in self.observers.values():
            wire.stop()
        super().close()

    def check_running(self) -> None:
        for node in self.nodes:
            node.check_running()

    def restart(self) -> None:
        """A rolling restart, which moves every leadership."""
        for node in self.brokers:
            self.observers[node.id].stop()  # it would not notice that its connection has closed
            node.restart()
            self.await_full_isrs()

    def kill(self) -> None:
        self.await_full_isrs()
        node = self.brokers[self.kills % len(BROKERS)]
        self.observers[node.id].stop()
        node.kill()
        self.kills += 1

    def await_full_isrs(self) -> None:
        eventually(lambda: self.tool(
            TOPICS, "--bootstrap-server", self.bootstrap, "--describe",
            "--under-replicated-partitions").count("Isr:"), 0, "under-replicated partitions")

    def await_metadata(self, topic: str, partitions: int) -> None:
        """Brokers apply a change after the controller has confirmed it, each in its own time."""
        def count(wire: Peer) -> int:
            found = wire.call("ask", key=answers.METADATA, version=12, body={
                "AllowAutoTopicCreation": False, "Topics": [{"Topic": topic}]})
            return len(found["Topics"][0]["Partitions"] or [])

        for broker, wire in self.observers.items():
            eventually(functools.partial(count, wire), partitions,
                       f"partitions of {topic} on broker {broker}")

    def wires(self) -> dict[int, Peer]:
        """A new wire client for each broker."""
        return {node.id: peers(node.address, node.directory)["wire"] for node in self.brokers}


class Asker(answers.Asker):
    """Asks broker 1, which leads the topics created here, or else the request's coordinator."""

    def __init__(self, wires: dict[int, Peer], helper: Peer) -> None:
        super().__init__(wires[1], helper)
        self.wires = wires

    def ask(self, key: int, version: int, **body: Any) -> Any:
        if key == answers.DESCRIBE_GROUPS:
            broker = self.coordinator(GROUP, body["Groups"][0])
        elif key == answers.CONSUMER_GROUP_HEARTBEAT:
            broker = self.coordinator(GROUP, body["Group"])
        elif key == answers.DESCRIBE_TRANSACTIONS:
            broker = self.coordinator(TRANSACTION, body["TransactionalIDs"][0])
        elif body.get("TransactionalID"):
            broker = self.coordinator(TRANSACTION, body["TransactionalID"])
        else:
            broker = 1
        return self.wires[broker].call("ask", key=key, version=version, body=body)

    def coordinator(self, kind: int, name: str) -> int:
        def find() -> Any:
            return self.ask(answers.FIND_COORDINATOR, 4, CoordinatorType=kind,
                            CoordinatorKeys=[name])["Coordinators"][0]

        return int(answers.persist(find)["NodeID"])

    def create(self, topic: str, partitions: int) -> None:
        assignment = [{"Partition": index, "Replicas": BROKERS} for index in range(partitions)]
        [created] = self.ask(answers.CREATE_TOPICS, 7, TimeoutMillis=30_000, Topics=[{
            "Topic": topic, "NumPartitions": -1, "ReplicationFactor": -1,
            "ReplicaAssignment": assignment}])["Topics"]
        expect(created["ErrorCode"], 0, f"the creation of {topic}")
        self.helper.await_metadata(topic, partitions)


def check_replication(asker: Asker) -> None:
    """Every topic, the internal ones too, has three in-sync replicas and needs two."""
    def topics() -> Sequence[Any]:
        return asker.ask(answers.METADATA, 12, Topics=None)["Topics"] or []

    eventually(lambda: sorted({
        topic["Topic"] for topic in topics() for partition in topic["Partitions"]
        if sorted(partition["ISR"]) != list(BROKERS)}), [], "topics without three in-sync replicas")
    described = asker.ask(answers.DESCRIBE_CONFIGS, 4, Resources=[
        {"ResourceType": answers.TOPIC, "ResourceName": topic["Topic"],
         "ConfigNames": ["min.insync.replicas"]} for topic in topics()])
    for topic in described["Resources"] or []:
        expect([config["Value"] for config in topic["Configs"]], [str(MIN_ISR)],
               f"min.insync.replicas of {topic['ResourceName']}")
