"""The scenarios that several files of tests play, each on its own clusters."""

import json
import signal
import socket
import ssl
from typing import Any

from confluent_kafka import Consumer, KafkaError, TopicPartition

from ..admin import CLIENT_ID, ask, connect, require, until
from ..client import LEDGER, client_settings
from ..nodes import CorelogBroker, CorelogNode, Node
from ..records import RECORD_BYTES, produce
from ..security import NODE, Security
from ..stage import Stage


def rolling_restart(stage: Stage) -> None:
    """The ledger fails the test with its first failed send."""
    for broker in stage.cluster.brokers:
        broker.stop()
        broker.start()
        stage.admin.await_partitions(LEDGER, lambda one: len(one.isr) == 3)
        stage.admin.settle()


def rack_fetch(stage: Stage) -> None:
    """A consumer in a follower's rack gets its records from that follower."""
    sources: list[int] = []

    def on_statistics(text: str) -> None:
        topic = json.loads(text)["topics"].get(LEDGER)
        sources.append(topic["partitions"]["0"]["broker"] if topic else -1)

    consumer = Consumer(client_settings(stage.cluster, "rack-reader") | {
        "group.id": "unused", "enable.auto.commit": False, "client.rack": "rack-2",
        "statistics.interval.ms": 100, "stats_cb": on_statistics})
    consumer.assign([TopicPartition(LEDGER, 0, 0)])
    numbers: list[int] = []

    def read(count: int) -> None:
        numbers.extend(int(one.key()) for one in consumer.consume(10_000, 0.2) if not one.error())
        require(sources[-1:] == [2], f"the consumer fetches from broker {sources[-1:]}")
        require(len(numbers) >= count, f"the consumer has {len(numbers)} of {count} records")

    try:
        until(lambda: read(0))
        wanted = stage.workload.ledger.sent + 5
        until(lambda: read(wanted))
    finally:
        consumer.close()
    assert numbers == list(range(len(numbers))), "the follower serves other records"


def leader_hints(stage: Stage) -> None:
    """A Produce to a follower and a Fetch with an old epoch get the current leader (KIP-951)."""
    topic, leader = "hinted", stage.cluster.broker(2)
    stage.admin.create(topic, [(1, 2, 3)])
    stage.admin.reassign(topic, [(2, 1, 3)])
    stage.admin.settle()
    described, = until(lambda: ask(leader, "Metadata", 12, topics=[{"name": topic}])).topics
    epoch = described.partitions[0].leader_epoch
    stale = [{"topic_id": str(described.topic_id), "partitions": [{
        "partition": 0, "current_leader_epoch": epoch - 1, "fetch_offset": 0,
        "last_fetched_epoch": -1, "log_start_offset": -1, "partition_max_bytes": RECORD_BYTES}]}]

    def require_hint(node: Node, response: Any, part: Any, code: int) -> None:
        hint = part.current_leader
        found = (part.error_code, hint and (hint.leader_id, hint.leader_epoch), [
            (one.node_id, one.host, one.port, one.rack) for one in response.node_endpoints or ()])
        expected = (code, (leader.id, epoch), [(leader.id, leader.host, leader.port, "rack-2")])
        require(found == expected, f"{node} responds with {found}, not {expected}")

    def attempt() -> None:
        for node in stage.cluster.brokers:
            response = ask(node, "Fetch", 16, max_bytes=RECORD_BYTES, session_epoch=-1,
                           topics=stale)
            require_hint(node, response, response.responses[0].partitions[0],
                         KafkaError.FENCED_LEADER_EPOCH)
            if node is not leader:
                response = produce(node, topic, 1)
                require_hint(node, response, response.responses[0].partition_responses[0],
                             KafkaError.NOT_LEADER_FOR_PARTITION)

    until(attempt)
    stage.admin.delete(topic)


def pipelined_takeover(stage: Stage) -> None:
    """A broker becomes the leader between two batches of one connection."""
    topic, old, new = "pipelined", stage.cluster.broker(1), stage.cluster.broker(2)
    stage.admin.create(topic, [(1, 2, 3)])
    redirected, gap = KafkaError.NOT_LEADER_FOR_PARTITION, KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER

    def expect(node: Node, over: socket.socket | None, sequence: int, code: int) -> None:
        response = produce(node, topic, 1, over, producer_id=1 << 40, producer_epoch=0,
                           base_sequence=sequence)
        found = response.responses[0].partition_responses[0].error_code
        require(found == code, f"{node} responds to sequence {sequence} with {found}, not {code}")

    until(lambda: expect(old, None, 0, 0))
    with connect(new) as connection:
        until(lambda: expect(new, connection, 1, redirected))
        stage.admin.reassign(topic, [(2, 1, 3)])
        stage.admin.settle()
        until(lambda: expect(new, None, 2, gap))
        expect(new, connection, 2, redirected if isinstance(new, CorelogBroker) else gap)
        for sequence, code in [(1, 0), (2, 0), (4, gap)]:
            expect(new, connection, sequence, code)
    stage.admin.delete(topic)


def quota(stage: Stage) -> None:
    """A quota that is set through broker 1 throttles a producer at broker 2 until it is removed."""
    topic, first, second = "throttled", stage.cluster.broker(1), stage.cluster.broker(2)
    stage.admin.create(topic, [(2,)])

    def alter(is_removed: bool) -> None:
        entity = [{"entity_type": "client-id", "entity_name": CLIENT_ID}]
        ops = [{"key": "producer_byte_rate", "value": 1000.0, "remove": is_removed}]
        result, = ask(first, "AlterClientQuotas", 1, validate_only=False,
                      entries=[{"entity": entity, "ops": ops}]).entries
        require(result.error_code == 0, f"altering the quota: {result}")

    def attempt(is_throttled: bool) -> None:
        response = produce(second, topic, RECORD_BYTES)
        code = response.responses[0].partition_responses[0].error_code
        require(code == 0 and (response.throttle_time_ms > 0) == is_throttled,
                f"{second} responds with error {code} and throttle {response.throttle_time_ms}")

    until(lambda: attempt(is_throttled=False))
    until(lambda: alter(is_removed=False))
    until(lambda: attempt(is_throttled=True))
    until(lambda: alter(is_removed=True))
    until(lambda: attempt(is_throttled=False))
    stage.admin.delete(topic)


def security_of(stage: Stage) -> Security:
    assert stage.cluster.security is not None
    return stage.cluster.security


def await_certificate(node: Node, to_controller: bool, expected: bytes) -> None:
    def attempt() -> None:
        try:
            with connect(node, to_controller) as connection:
                assert isinstance(connection, ssl.SSLSocket)
                served = connection.getpeercert(binary_form=True)
        except OSError as error:
            raise AssertionError(f"{node} refuses a connection: {error}") from error
        require(served == expected, f"{node} has its old certificate")

    until(attempt)


def swap_certificates(stage: Stage) -> None:
    """Corelog's nodes with an odd id get SIGHUP, and the others notice the file themselves."""
    cluster, security = stage.cluster, security_of(stage)
    nodes = [node for node in cluster.nodes if isinstance(node, CorelogNode)]
    issued = [security.issue(security.keystore(f"{NODE}-{node.id}"), NODE, node.host)
              for node in nodes]
    for node, certificate in zip(nodes, issued, strict=True):
        if node.id % 2:
            node.send(signal.SIGHUP)
        for to_controller, role in ((False, cluster.brokers), (True, cluster.controllers)):
            if node in role:
                await_certificate(node, to_controller, certificate)
        stage.note(f"{node} has a new certificate")
