"""Producers, group members and transactions of librdkafka, for the console to show."""

import base64
import contextlib
import itertools
import math
import random
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from tests.clients.suite.report import eventually, expect

WAIT_S = 60
QUIET = {"log_level": 0, "message.max.bytes": 64 << 20}


def data(field):
    """A field is null, text, or `{"base64": TEXT}`."""
    return base64.b64decode(field["base64"]) if isinstance(field, dict) else field


def fields_of(record):
    fields = {name: record[name] for name in ("partition", "timestamp") if name in record}
    fields |= {name: data(record.get(name)) for name in ("key", "value")}
    return fields | {"headers": [(name, data(value)) for name, value in record["headers"]]}


def send(producer, topic, records):
    """The partition and the offset of each record."""
    results = [None] * len(records)
    for index, record in enumerate(records):

        def note(error, message, index=index):
            results[index] = error or {"partition": message.partition(), "offset": message.offset()}

        producer.produce(topic, on_delivery=note, **fields_of(record))
    producer.flush(WAIT_S)
    expect([one for one in results if not isinstance(one, dict)], [], f"failures in {topic}")
    return results


def produce(config, topic, records):
    own = {"enable.idempotence": True, "queue.buffering.max.messages": 0}
    return send(Producer(config | QUIET | own), topic, records)


def commit(config, group, topic, offsets):
    """Makes a group without members. `offsets` has one offset for each partition."""
    partitions = [TopicPartition(topic, *pair) for pair in enumerate(offsets)]
    with contextlib.closing(Consumer(config | QUIET | {"group.id": group})) as consumer:

        def attempt():
            try:
                done = consumer.commit(offsets=partitions, asynchronous=False)
            except KafkaException as error:
                return [error]
            return [one.error for one in done if one.error]

        eventually(attempt, [], f"the errors of a commit by {group}", WAIT_S)


class Traffic:
    """Sends the records again and again, at a rate that swings around `per_second`."""

    def __init__(self, config, topic, records, per_second):
        self.producer, self.is_closing = Producer(config | QUIET), threading.Event()
        supply = itertools.cycle([fields_of(record) for record in records])
        threading.Thread(target=self.send, args=(topic, supply, per_second), daemon=True).start()

    def send(self, topic, supply, per_second):
        while not self.is_closing.wait(0.2):
            swing = 0.3 * math.sin(time.monotonic() / 23) + random.uniform(-0.3, 0.3)
            for fields in itertools.islice(supply, round(0.2 * per_second * (1 + swing))):
                with contextlib.suppress(BufferError):
                    self.producer.produce(topic, **fields)
            self.producer.poll(0)
        self.producer.purge()

    def discard(self):
        self.is_closing.set()


class Member:
    """A consumer that has joined its group. It commits the first `limit` records, or all."""

    def __init__(self, config, group, topics, settings, limit):
        own = {
            "group.id": group,
            "auto.offset.reset": "earliest",
            "auto.commit.interval.ms": 200,
            "enable.auto.offset.store": False,
        }
        if settings.get("group.protocol") != "consumer":
            own["heartbeat.interval.ms"] = 500
        self.consumer = Consumer(config | QUIET | own | settings)
        self.is_closing, has_joined = threading.Event(), threading.Event()
        self.consumer.subscribe(topics, on_assign=lambda *_: has_joined.set())
        self.thread = threading.Thread(target=self.consume, args=(limit,), daemon=True)
        self.thread.start()
        if not has_joined.wait(WAIT_S):
            self.close()
            raise AssertionError(f"the consumer has not joined {group}")

    def consume(self, limit):
        count = 0
        while not self.is_closing.is_set():
            message = self.consumer.poll(0.1)
            if message is not None and not message.error() and (limit is None or count < limit):
                count += 1
                # Refused for a partition that has just been revoked.
                with contextlib.suppress(KafkaException):
                    self.consumer.store_offsets(message)
        self.consumer.close()

    def close(self):
        self.is_closing.set()
        self.thread.join(WAIT_S)

    discard = close


class Transaction:
    """An open transaction whose records the brokers have."""

    def __init__(self, config, id, topic, records, timeout_ms):
        own = {"transactional.id": id, "transaction.timeout.ms": timeout_ms}
        self.producer = Producer(config | QUIET | own)
        self.producer.init_transactions(WAIT_S)
        self.producer.begin_transaction()
        send(self.producer, topic, records)

    def close(self, commits):
        end = self.producer.commit_transaction if commits else self.producer.abort_transaction
        end(WAIT_S)

    def discard(self):
        # The test may have fenced the producer, or ended its node.
        with contextlib.suppress(KafkaException):
            self.producer.abort_transaction(5)
