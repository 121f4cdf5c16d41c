"""Single requests to chosen nodes: the cluster's state, and changes to it."""

import contextlib
import socket
import ssl
import struct
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from kafka.protocol import admin, metadata, producer, sasl
from kafka.protocol.consumer import fetch, group, offsets

from tests.clients.python.raw import built

from .checks import Anomaly
from .launch import Cluster
from .nodes import JavaBroker, Node, scrape

T = TypeVar("T")

PATIENCE_S = 120
REQUEST_S = 10
CLIENT_ID = "cluster-tests"
MESSAGES = {
    name: message for module in (admin, metadata, producer, sasl, fetch, group, offsets)
    for name, message in vars(module).items() if name.endswith(("Request", "Response"))}
OFFSETS_TOPIC, TRANSACTIONS_TOPIC = "__consumer_offsets", "__transaction_state"
GROUP, TRANSACTION = 0, 1
TOPIC_ALREADY_EXISTS = 36
LATEST, EARLIEST, EARLIEST_LOCAL, LATEST_TIERED = -1, -2, -4, -5
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
# Kafka's codes in ACLs.
TOPICS, GROUPS, TRANSACTIONAL_IDS, LITERAL, ALL, ALLOW, ANY = 2, 3, 5, 3, 2, 3, 1


class NotYet(Exception):
    """The cluster is not in the expected state, and may still reach it."""


class Overdue(AssertionError):
    """The cluster has not reached the expected state in time."""


def require(condition: object, why: str) -> None:
    if not condition:
        raise NotYet(why)


def until(attempt: Callable[[], T], seconds: float = PATIENCE_S, pause_s: float = 0.2) -> T:
    """Repeats `attempt` while it raises NotYet."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except NotYet as why:
            if time.monotonic() > deadline:
                raise Overdue(f"after {seconds} s: {why}") from None
        time.sleep(pause_s)


def eventually(check: Callable[[], None], seconds: float = PATIENCE_S) -> None:
    """Repeats a checker until it finds no anomaly, or raises the last one."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(Anomaly):
            return until(check)
        time.sleep(0.2)
    return until(check)


def connect(node: Node, to_controller: bool = False, seconds: float = REQUEST_S,
            tls: ssl.SSLContext | None = None) -> socket.socket:
    """In a secured cluster as a super user, unless `tls` has another certificate."""
    port = node.controller_port if to_controller else node.port
    connection = socket.create_connection((node.host, port), timeout=seconds)
    if context := tls or node.tls:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = context.wrap_socket(connection, server_hostname=node.host)
    if to_controller and node.controller_login:
        # After version 0 of the handshake, the token and its empty response are bare frames.
        ask(node, "SaslHandshake", 0, over=connection, mechanism="PLAIN")
        connection.sendall(struct.pack(">i", len(node.controller_login)) + node.controller_login)
        require(connection.recv(4) == bytes(4), f"{node} refuses the login")
    return connection


def ask(node: Node, api: str, version: int, *, over: socket.socket | None = None,
        to_controller: bool = False, seconds: float = REQUEST_S, **fields: object) -> Any:
    """Sends one request over the given connection, or over a new one."""
    request = built(MESSAGES[f"{api}Request"], version, fields)
    request.with_header(1, CLIENT_ID)
    try:
        opened = contextlib.nullcontext(over) if over else connect(node, to_controller, seconds)
        with opened as connection:
            connection.sendall(request.encode(version=version, header=True, framed=True))
            with connection.makefile("rb") as stream:
                size, = struct.unpack(">i", stream.read(4))
                data = stream.read(size)
    except (OSError, struct.error) as error:
        raise NotYet(f"{node} does not respond to {api}: {error}") from error
    require(len(data) == size, f"{node} closed the connection in a response to {api}")
    return MESSAGES[f"{api}Response"].decode(data, version=version, header=True)


@dataclass(frozen=True)
class Partition:
    topic: str
    index: int
    leader: int
    replicas: tuple[int, ...]
    isr: frozenset[int]

    def __str__(self) -> str:
        return f"{self.topic}-{self.index}"

    def describe(self) -> str:
        return f"{self} has leader {self.leader}, replicas {self.replicas}, ISR {sorted(self.isr)}"


def partitions(node: Node, topic: str | None = None, seconds: float = REQUEST_S) -> list[Partition]:
    """The partitions of one topic or of all, as this broker knows them."""
    response = ask(node, "Metadata", 9, seconds=seconds, topics=topic and [{"name": topic}],
                   allow_auto_topic_creation=False)
    found = [
        Partition(one.name, part.partition_index, part.leader_id, tuple(part.replica_nodes),
                  frozenset(part.isr_nodes))
        for one in response.topics for part in one.partitions]
    require(found or not topic, f"{node} does not know {topic}")
    return sorted(found, key=lambda partition: (partition.topic, partition.index))


def describe_quorum(node: Node, seconds: float) -> Any:
    """The DescribeQuorum result of a controller that takes itself for the leader."""
    topics = [{"topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}]
    response = ask(node, "DescribeQuorum", 2, to_controller=True, seconds=seconds, topics=topics)
    results = [part for topic in response.topics for part in topic.partitions]
    require(results and results[0].error_code == 0, f"{node} does not lead the quorum")
    return results[0]


def list_offsets(leader: Node, topic: str, indexes: Sequence[int], timestamp: int,
                 isolation: int = READ_UNCOMMITTED) -> list[int]:
    parts = [{"partition_index": index, "current_leader_epoch": -1, "timestamp": timestamp}
             for index in indexes]
    version = 9 if timestamp < EARLIEST else 6
    response = ask(leader, "ListOffsets", version, replica_id=-1, isolation_level=isolation,
                   topics=[{"name": topic, "partitions": parts}])
    results = [one for result in response.topics for one in result.partitions]
    for one in results:
        require(one.error_code == 0,
                f"{leader} lists {topic}-{one.partition_index} with error {one.error_code}")
    return [int(one.offset) for one in results]


def require_leading(broker: Node, topic: str) -> None:
    """The broker serves each partition of which it lists itself as the leader."""
    led = [one.index for one in partitions(broker, topic) if one.leader == broker.id]
    list_offsets(broker, topic, led, EARLIEST)


class Admin:
    """Each method retries until it succeeds, or raises AssertionError."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.turn = 0

    def running(self) -> list[Node]:
        return [broker for broker in self.cluster.brokers if broker.is_running]

    def any_broker(self) -> Node:
        """Each running broker in turn."""
        self.turn += 1
        running = self.running()
        return running[self.turn % len(running)]

    def create(self, topic: str, replicas: Sequence[Sequence[int]], **configs: object) -> None:
        """`replicas` has a list for each partition. Underscores in config names stand for dots."""
        fields = {
            "name": topic, "num_partitions": -1, "replication_factor": -1,
            "assignments": [
                {"partition_index": index, "broker_ids": list(ids)}
                for index, ids in enumerate(replicas)],
            "configs": [
                {"name": name.replace("_", "."), "value": str(value)}
                for name, value in configs.items()]}

        def attempt() -> None:
            response = ask(self.any_broker(), "CreateTopics", 7, topics=[fields], timeout_ms=8000)
            result = response.topics[0]
            require(result.error_code in (0, TOPIC_ALREADY_EXISTS), f"creating {topic}: {result}")

        until(attempt)
        created = self.await_partitions(topic, lambda partition: partition.leader >= 0)
        # A Java broker lists itself as a new partition's leader before it leads. If it refuses a
        # producer's first batch meanwhile, it appends a later one at offset 0 (KAFKA-15591).
        for broker in self.running():
            if isinstance(broker, JavaBroker) and any(one.leader == broker.id for one in created):
                until(lambda broker=broker: require_leading(broker, topic))

    def delete(self, topic: str) -> None:
        def attempt() -> None:
            ask(self.any_broker(), "DeleteTopics", 5, topic_names=[topic], timeout_ms=8000)
            for broker in self.running():
                require(all(one.topic != topic for one in partitions(broker)), f"{topic} exists")

        until(attempt)

    def await_partitions(self, topic: str, is_expected: Callable[[Partition], bool],
                         seconds: float = PATIENCE_S) -> list[Partition]:
        """Waits until all running brokers agree that every partition is as expected."""
        def attempt() -> list[Partition]:
            for broker in self.running():
                found = partitions(broker, topic)
                for partition in found:
                    require(is_expected(partition), f"at {broker}, {partition.describe()}")
            return found

        return until(attempt, seconds)

    def reassign(self, topic: str, replicas: Sequence[Sequence[int]]) -> None:
        parts = [{"partition_index": n, "replicas": list(ids)} for n, ids in enumerate(replicas)]

        def attempt() -> None:
            response = ask(self.any_broker(), "AlterPartitionReassignments", 0, timeout_ms=8000,
                           topics=[{"name": topic, "partitions": parts}])
            codes = [part.error_code for one in response.responses for part in one.partitions]
            require(codes and not any(codes), f"reassigning {topic}: {response}")

        until(attempt)
        self.await_partitions(topic, lambda one: one.replicas == tuple(replicas[one.index]))

    def settle(self) -> list[Partition]:
        """Waits for full ISRs, and elects the preferred leaders."""
        def attempt() -> list[Partition]:
            for broker in self.running():
                found = partitions(broker)
                for one in found:
                    require(one.isr == set(one.replicas), f"at {broker}, {one.describe()}")
                if moved := [one for one in found if one.leader != one.replicas[0]]:
                    ask(self.any_broker(), "ElectLeaders", 2, election_type=0,
                        topic_partitions=None, timeout_ms=8000)
                    raise NotYet(f"at {broker}, {moved[0].describe()}")
            return found

        return until(attempt)

    def coordinator(self, key: str, key_type: int) -> Node:
        """The first call for a type creates its internal topic."""
        def attempt() -> Node:
            response = ask(self.any_broker(), "FindCoordinator", 3, key=key, key_type=key_type)
            require(response.error_code == 0, f"the coordinator of {key}: {response}")
            return self.cluster.broker(response.node_id)

        return until(attempt)

    def committed(self, group_id: str, topic: str, indexes: Iterable[int]) -> list[int]:
        """A group's offsets, once no transaction has any pending."""
        topics = [{"name": topic, "partition_indexes": list(indexes)}]

        def attempt() -> list[int]:
            response = ask(self.coordinator(group_id, GROUP), "OffsetFetch", 7, group_id=group_id,
                           topics=topics, require_stable=True)
            parts = [part for one in response.topics for part in one.partitions]
            is_clean = response.error_code == 0 and not any(part.error_code for part in parts)
            require(is_clean, f"the offsets of {group_id}: {response}")
            parts.sort(key=lambda part: part.partition_index)
            return [part.committed_offset for part in parts]

        return until(attempt)

    def quorum(self) -> Any:
        """The active controller's DescribeQuorum result."""
        def attempt() -> Any:
            for node in self.cluster.controllers:
                with contextlib.suppress(NotYet):
                    return describe_quorum(node, seconds=2)
            raise NotYet("no controller is active")

        return until(attempt)

    def active_controller(self) -> Node:
        leader = self.quorum().leader_id
        return next(node for node in self.cluster.controllers if node.id == leader)

    def identities(self) -> dict[int, object]:
        """The directory id of each voter."""
        return {one.replica_id: one.replica_directory_id for one in self.quorum().current_voters}

    def await_voters(self) -> None:
        """Waits until the voters are the expected ones, and have the log as it is committed now."""
        committed = self.quorum().high_watermark

        def attempt() -> None:
            voters = self.quorum().current_voters
            is_current = all(voter.log_end_offset >= committed for voter in voters)
            ids = sorted(voter.replica_id for voter in voters)
            require(is_current and ids == [node.id for node in self.cluster.voters],
                    f"the voters are {voters}")

        until(attempt)

    def grant(self, user: str) -> None:
        """Allows a user everything on topics, groups and transactional ids, on every broker."""
        acls = [{"resource_type": kind, "resource_name": "*", "resource_pattern_type": LITERAL,
                 "principal": f"User:{user}", "host": "*", "operation": ALL,
                 "permission_type": ALLOW} for kind in (TOPICS, GROUPS, TRANSACTIONAL_IDS)]

        def attempt() -> None:
            results = ask(self.any_broker(), "CreateAcls", 2, creations=acls).results
            require(not any(one.error_code for one in results), f"CreateAcls: {results}")
            for node in self.running():
                listed = ask(node, "DescribeAcls", 2, resource_type_filter=ANY,
                             resource_name_filter=None, pattern_type_filter=ANY,
                             principal_filter=f"User:{user}", host_filter=None, operation=ANY,
                             permission_type=ANY).resources
                require(len(listed) == len(acls), f"{node} has the ACLs {listed}")

        until(attempt)


def total(node: Node, metric: str) -> float:
    values = [value for name, value in scrape(node).items() if name.split("{")[0] == metric]
    assert values, f"{node} has no {metric}"
    return sum(values)


def await_leaders(nodes: list[Node], count: int, under_replicated: int) -> None:
    """Asks for metrics, since decoding the Metadata response would take most of the processor."""
    def attempt() -> None:
        for metric, expected in (("leadercount", count),
                                 ("underreplicatedpartitions", under_replicated)):
            found = sum(total(node, f"kafka_server_replicamanager_{metric}") for node in nodes)
            require(found == expected, f"{metric} is {found}, not {expected}")

    until(attempt, 5 * PATIENCE_S, pause_s=1)
