"""Ten clients create, alter and delete topics at once, while others produce."""

import collections
import contextlib
import functools
import json

import pytest

from tests.clients.ecosystem.programs import JAVA, Program
from tests.clients.python.protocol import KafkaFailure, Record
from tests.clients.suite.report import eventually, expect, side_by_side
from tests.clients.suite.scenarios import make

pytestmark = pytest.mark.soak

CLIENTS, TOPICS, PRODUCERS, ROUNDS = 10, 1_000, 2, 100
UNKNOWN_TOPIC, TOPIC_EXISTS, INVALID_PARTITIONS, UNKNOWN_TOPIC_ID = 3, 36, 37, 100


def test_own_topics(cluster):
    beside_producers(cluster, own_topics)


def test_one_name(cluster):
    beside_producers(cluster, one_name)


def beside_producers(cluster, body):
    """kafka-verifiable-producer never tries again, so no error goes unseen."""
    with contextlib.ExitStack() as running:
        clients, producers = [cluster.helper.twin() for _ in range(CLIENTS)], {}
        for client in clients:
            running.callback(client.stop)
        for topic in (f"{body.__name__}-{number}" for number in range(PRODUCERS)):
            make(cluster.helper, topic, 4)
            producers[topic] = producer = running.enter_context(Program(cluster.files / topic, [
                *JAVA, "org.apache.kafka.tools.VerifiableProducer", "--topic", topic,
                "--bootstrap-server", cluster.bootstrap, "--throughput", "200"]))
            producer.until(lambda: bool(producer.said("send_success")), True, "a first record")
        body(clients)
        for topic, producer in producers.items():
            producer.stop()
            expect(producer.said("Got error") + producer.said("send_error"), [], "errors")
            sent = map(json.loads, producer.said("send_success"))
            expect({(it.partition, it.offset, it.value.decode()) for it in cluster.read(topic)},
                   {(it["partition"], it["offset"], it["value"]) for it in sent}, "records")


def own_topics(clients):
    """Nothing may fail. All the topics are there before the first goes."""
    def create(client, topic):
        client.create(topic)
        client.alter(topic, retention_ms="12345678")
        client.grow(topic, 2)

    def delete(client, topic):
        eventually(lambda: client.partitions(topic), 2, f"partitions of {topic}", 60)
        expect(client.configs(topic)["retention.ms"], "12345678", f"retention of {topic}")
        expect(client.produce(topic, [Record(b"last", partition=1)]), [0], f"offset in {topic}")
        client.delete(topic)

    def gone(client, topic):
        eventually(lambda: client.partitions(topic), 0, f"partitions of deleted {topic}", 60)

    def share(step, first):
        for number in range(first, TOPICS, CLIENTS):
            step(clients[first], f"churn-{number}")

    for step in (create, delete, gone):
        side_by_side([functools.partial(share, step, first) for first in range(CLIENTS)])


def one_name(clients):
    """Who comes second is told so, and each topic that was created is deleted once."""
    def contend(client):
        steps = (
            ("created", client.create, {TOPIC_EXISTS}),
            ("altered", functools.partial(client.alter, retention_ms="1"), {UNKNOWN_TOPIC}),
            ("grown", lambda topic: client.grow(topic, 2), {UNKNOWN_TOPIC, INVALID_PARTITIONS}),
            ("deleted", client.delete, {UNKNOWN_TOPIC, UNKNOWN_TOPIC_ID}))
        for name, step, allowed in steps * ROUNDS:
            try:
                step("contested")
                done.append(name)
            except KafkaFailure as failure:
                if failure.code not in allowed:
                    raise AssertionError(f"not {name}: {failure}")

    done = []
    side_by_side([functools.partial(contend, client) for client in clients])
    counts = collections.Counter(done)
    expect(len(counts), 4, f"steps that ever succeeded, {counts}")
    expect(counts["deleted"], counts["created"], "topics deleted")
