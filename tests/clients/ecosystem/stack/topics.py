"""The tests' own producer and consumer."""

import json

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from tests.clients.ecosystem.programs import PATIENCE_S
from tests.clients.suite.report import expect

PARTITIONS = range(3)
# librdkafka would report each connection to the dead node.
QUIET = {"log_level": 2}


def writer(settings, encode=json.dumps):
    """A function that writes orders to `orders`, and waits for the acknowledgements."""
    producer = Producer(settings | QUIET | {"enable.idempotence": True})

    def write(orders):
        errors = []
        for order in orders:
            producer.produce(
                "orders", encode(order), order["customer"], order["id"] % len(PARTITIONS),
                on_delivery=lambda error, _: errors.append(error))
        producer.flush(PATIENCE_S)
        expect(errors, [None] * len(orders), "delivery errors")

    return write


def value(message):
    return json.loads(message.value())


def reader(deployment, topic, decode=value, user=None):
    """A function that returns all committed records that have arrived so far."""
    consumer = Consumer(deployment.client(user) | QUIET | {
        "group.id": user or "tests", "enable.auto.commit": False, "auto.offset.reset": "error",
        "isolation.level": "read_committed"})
    deployment.callback(consumer.close)
    deployment.admin.await_partitions(topic, lambda one: one.leader >= 0, PATIENCE_S)
    consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in PARTITIONS])
    records = []

    def read():
        for message in consumer.consume(100_000, 0.2):
            expect(message.error(), None, f"reading {topic}")
            records.append(decode(message))
        return records

    return read


def ends(orders):
    """The end offsets of a topic to which a `writer` has written these orders."""
    return [len(orders[index::len(PARTITIONS)]) for index in PARTITIONS]


def await_committed(deployment, group, orders):
    deployment.until(
        lambda: deployment.admin.committed(group, "orders", PARTITIONS) == ends(orders),
        f"the offsets of {group} to reach {ends(orders)}")
