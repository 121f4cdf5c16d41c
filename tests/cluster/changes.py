"""The clients that test the controllers: a stream of topic changes, and a witness of leaders."""

import contextlib
import itertools
import random
import socket
import threading

from . import checks
from .admin import NotYet, ask, connect, describe_quorum, eventually, partitions, require
from .client import LEDGER, Client
from .launch import Cluster
from .nodes import Node

PREFIX = "changed-"
CONFIG, FIRST_VALUE = "retention.ms", 3_600_000
LIVE_TOPICS = 6
CHANGE_S = 2
TOPIC, SET = 2, 0


class TopicChanges(Client):
    """Creates, alters and deletes topics through random brokers, and keeps a ledger of the results.

    A change that fails may still take effect, at any later time. So its topic may have either state
    for good, and is not changed again.
    """

    pause_s = 0.1

    def __init__(self, cluster: Cluster, replication_factor: int) -> None:
        super().__init__(cluster, "topic-changes")
        self.replication_factor = replication_factor
        self.chance, self.values = random.Random(), itertools.count(FIRST_VALUE)
        self.permitted: dict[str, set[int | None]] = {}
        self.live: list[str] = []
        self.changing = threading.Lock()

    def step(self) -> None:
        if brokers := [node for node in self.cluster.brokers if node.is_running]:
            broker = self.chance.choice(brokers)
            # A test that holds the lock pauses the changes.
            self.is_idle = self.changing.locked()
            with self.changing, connect(broker, seconds=CHANGE_S) as connection:
                self.change(broker, connection)

    def change(self, broker: Node, over: socket.socket) -> None:
        value: int | None = next(self.values)
        if len(self.live) < LIVE_TOPICS:
            topic, send = f"{PREFIX}{len(self.permitted)}", self.create
            self.permitted[topic] = {None}
        else:
            topic, send = self.live.pop(self.chance.randrange(len(self.live))), self.alter
            if self.chance.random() < 0.25:
                value, send = None, self.delete
        self.permitted[topic].add(value)
        try:
            code = send(broker, over, topic, value)
            require(code == 0, f"{broker} responds with error {code}")
        except NotYet as why:
            self.settings["logger"].warning("%s may have become %s: %s", topic, value, why)
            return
        self.permitted[topic] = {value}
        if value is not None:
            self.live.append(topic)
        self.progress += 1

    def create(self, broker: Node, over: socket.socket, topic: str, value: int | None) -> int:
        fields = {
            "name": topic, "num_partitions": 1, "replication_factor": self.replication_factor,
            "assignments": [], "configs": [{"name": CONFIG, "value": str(value)}]}
        response = ask(broker, "CreateTopics", 7, over=over, topics=[fields],
                       timeout_ms=CHANGE_S * 1000)
        return int(response.topics[0].error_code)

    def alter(self, broker: Node, over: socket.socket, topic: str, value: int | None) -> int:
        configs = [{"name": CONFIG, "config_operation": SET, "value": str(value)}]
        response = ask(broker, "IncrementalAlterConfigs", 1, over=over, resources=[
            {"resource_type": TOPIC, "resource_name": topic, "configs": configs}])
        return int(response.responses[0].error_code)

    def delete(self, broker: Node, over: socket.socket, topic: str, _: int | None) -> int:
        response = ask(broker, "DeleteTopics", 5, over=over, topic_names=[topic],
                       timeout_ms=CHANGE_S * 1000)
        return int(response.responses[0].error_code)

    def check(self) -> None:
        """Every broker ends up showing every acknowledged change."""
        brokers = [node for node in self.cluster.brokers if node.is_running]
        with self.changing:
            eventually(lambda: checks.check_topics(
                self.permitted, {str(broker): shown(broker) for broker in brokers}))


def shown(broker: Node) -> dict[str, int]:
    """The value of the config in each changed topic."""
    resources = [
        {"resource_type": TOPIC, "resource_name": one.topic, "configuration_keys": [CONFIG]}
        for one in partitions(broker) if one.topic.startswith(PREFIX)]
    results = ask(broker, "DescribeConfigs", 4, resources=resources).results if resources else []
    require(not any(one.error_code for one in results), f"{broker} describes configs as {results}")
    return {one.resource_name: int(one.configs[0].value) for one in results}


class Witness(Client):
    """Asks every node who leads the quorum and the ledger, and which cluster it belongs to."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster, "witness")
        self.claims: set[tuple[str, object]] = set()

    def step(self) -> None:
        for node in self.cluster.controllers:
            with contextlib.suppress(NotYet):
                quorum = describe_quorum(node, seconds=0.5)
                self.claims.add((f"the leader of epoch {quorum.leader_epoch}", quorum.leader_id))
        for node in self.cluster.brokers:
            with contextlib.suppress(NotYet):
                response = ask(node, "Metadata", 9, seconds=0.5, topics=[{"name": LEDGER}],
                               allow_auto_topic_creation=False)
                self.claims.add(("the cluster id", response.cluster_id))
                self.claims.update(
                    (f"the leader of {LEDGER}-{one.partition_index} in epoch {one.leader_epoch}",
                     one.leader_id) for one in response.topics[0].partitions if one.leader_id >= 0)
                self.progress += 1

    def check(self) -> None:
        checks.check_claims(self.claims.copy())
