"""Writes single records, and checks what the brokers have."""

import socket
from typing import Any

from confluent_kafka import Producer
from kafka.record import MemoryRecordsBuilder

from .admin import PATIENCE_S, ask, connect, partitions, require, until
from .client import client_settings
from .launch import Cluster
from .nodes import Node
from .security import STRANGER
from .stage import Stage
from .workload import compare

TOPIC_AUTHORIZATION_FAILED = 29
RECORD_BYTES = 100_000


def expect_denied(cluster: Cluster, node: Node, topic: str) -> None:
    """The broker enforces the ACLs against a user whom they allow nothing."""
    assert cluster.security
    with connect(node, tls=cluster.security.context(STRANGER)) as link:
        found, = ask(node, "Metadata", 9, over=link, topics=[{"name": topic}],
                     allow_auto_topic_creation=False).topics
    assert found.error_code == TOPIC_AUTHORIZATION_FAILED, f"{node} tells a stranger of {found}"


def await_write(stage: Stage, topic: str, number: int) -> None:
    until(lambda: require(send(stage, topic, range(number, number + 1)) == [0], "no write"))


def send(stage: Stage, topic: str, numbers: range, acks: str = "all") -> list[int]:
    """Sends records to partition 0 without retries, and returns their error codes."""
    codes: list[int] = []
    brokers = ",".join(broker.address for broker in stage.admin.running())
    producer = Producer(client_settings(stage.cluster, topic) | {
        "bootstrap.servers": brokers, "acks": acks, "retries": 0, "socket.timeout.ms": 30_000})
    for number in numbers:
        producer.produce(topic, b"", b"%d" % number, 0,
                         on_delivery=lambda error, _: codes.append(error.code() if error else 0))
    assert producer.flush(PATIENCE_S) == 0, f"records for {topic} get no response"
    return codes


def send_all(stage: Stage, topic: str, numbers: range, acks: str = "all") -> None:
    codes = send(stage, topic, numbers, acks)
    assert not any(codes), f"{topic} refuses records with errors {codes}"


def expect_numbers(stage: Stage, topic: str, expected: list[int]) -> None:
    stage.admin.settle()
    partition, = partitions(stage.admin.any_broker(), topic)

    def attempt() -> None:
        numbers = [number for _, number in compare(stage.admin, partition).committed()]
        require(numbers == expected, f"{topic} has records {numbers}, not {expected}")

    until(attempt)


def produce(node: Node, topic: str, size: int, over: socket.socket | None = None, index: int = 0,
            **producer: int) -> Any:
    """The response to one Produce 10 request, with a record of that size."""
    batch = MemoryRecordsBuilder(2, 0, batch_size=2 * RECORD_BYTES, **producer)
    batch.append(timestamp=None, key=b"0", value=bytes(size))
    batch.close()
    parts = [{"index": index, "records": bytes(batch.buffer())}]
    return ask(node, "Produce", 10, over=over, transactional_id=None, acks=-1, timeout_ms=8000,
               topic_data=[{"name": topic, "partition_data": parts}])


def hosted(stage: Stage, broker: int, topic: str) -> int:
    """The number of the topic's replicas in the broker's directories."""
    response = ask(stage.cluster.broker(broker), "DescribeLogDirs", 2, topics=None)
    topics = [one for directory in response.results for one in directory.topics]
    return sum(len(one.partitions) for one in topics if one.name == topic)
