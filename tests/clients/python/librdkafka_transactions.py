"""The operations on transactions of the adapter of librdkafka."""

import sys
import time

from confluent_kafka import (
    OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition)

from tests.clients.python.librdkafka_groups import settings_of

WAIT_S = 30


class Copier:
    """A member that copies a topic: what is written and what was read is one transaction."""

    def __init__(self, consumer, producer, topics, target, count):
        self.consumer, self.producer, self.target, self.count = consumer, producer, target, count
        consumer.subscribe(topics)

    def copy(self, wait_s, commit):
        messages = self.consumer.consume(1, timeout=wait_s)
        messages += self.consumer.consume(self.count - 1, timeout=0.05) if messages else []
        if not messages:
            return 0
        self.producer.begin_transaction()
        sent = self.send(messages)
        if sent and commit:
            self.producer.commit_transaction(WAIT_S)
        else:
            self.producer.abort_transaction(WAIT_S)
            self.go_back()
        return len(messages) if sent else 0

    def send(self, messages):
        """False when the transaction can only be aborted, as after a rebalance."""
        following = {}
        for message in messages:
            if message.error():
                raise KafkaException(message.error())
            self.producer.produce(
                self.target, message.value(), message.key(), message.partition())
            following[message.topic(), message.partition()] = message.offset() + 1
        try:
            self.producer.send_offsets_to_transaction(
                [TopicPartition(*place, offset) for place, offset in following.items()],
                self.consumer.consumer_group_metadata(), WAIT_S)
        except KafkaException as failure:
            if not failure.args[0].txn_requires_abort():
                raise
            print(failure, file=sys.stderr)
            return False
        return True

    def go_back(self):
        for place in self.consumer.committed(self.consumer.assignment(), WAIT_S):
            if place.offset < 0:
                place.offset = OFFSET_BEGINNING
            self.consumer.seek(place)


class Transactions:
    """Expects `base`, the settings of every client."""

    def __init__(self):
        super().__init__()
        self.producers, self.copiers = {}, {}

    def producer_open(self, id, transactional_id, timeout_ms, codec):
        self.producers[id] = self.initialised(transactional_id, timeout_ms, codec)

    def initialised(self, transactional_id, timeout_ms, codec):
        """A producer that has taken over from whoever had its transactional id."""
        producer = Producer(self.base | {
            "transactional.id": transactional_id, "transaction.timeout.ms": timeout_ms,
            "compression.type": codec, "linger.ms": 5,
            # Otherwise it may wait for a group coordinator that it has forgotten: its issue 5511.
            "metadata.recovery.strategy": "none"})
        producer.init_transactions(WAIT_S)
        return producer

    def producer_begin(self, id):
        self.producers[id].begin_transaction()

    def producer_send(self, id, topic, records):
        return acknowledged(self.producers[id], topic, records)

    def producer_end(self, id, commit):
        producer = self.producers[id]
        (producer.commit_transaction if commit else producer.abort_transaction)(WAIT_S)

    def producer_close(self, id):
        self.producers.pop(id)

    def copier_open(self, transactional_id, timeout_ms, codec, topics, target, count, **fields):
        # First of all it ends what another one has left open, whose offsets are not known yet.
        producer = self.initialised(transactional_id, timeout_ms, codec)
        consumer = Consumer(
            self.base | settings_of(**fields) | {"isolation.level": "read_committed"})
        self.copiers[fields["id"]] = Copier(consumer, producer, topics, target, count)

    def copier_copy(self, id, ms, commit):
        return self.copiers[id].copy(ms / 1000, commit)

    def copier_close(self, id):
        self.copiers.pop(id).consumer.close()

    def read_to_end(self, topic, partition, isolation, wait_ms):
        """Where the end of the partition is reported."""
        consumer = Consumer(self.base | {
            "group.id": "unused", "enable.auto.commit": False, "isolation.level": isolation,
            "enable.partition.eof": True})
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
        deadline = time.monotonic() + wait_ms / 1000
        try:
            while time.monotonic() < deadline:
                for message in consumer.consume(100, timeout=0.1):
                    if message.error() and message.error().code() == KafkaError._PARTITION_EOF:
                        return message.offset()
        finally:
            consumer.close()
        raise TimeoutError("librdkafka did not report the end")


def acknowledged(producer, topic, records):
    """Sends records and waits; the offsets of all."""
    offsets, errors = [None] * len(records), []

    def reported(index):
        def on_delivery(error, message):
            errors.extend([error] if error else [])
            offsets[index] = message.offset()
        return on_delivery

    for index, record in enumerate(records):
        producer.produce(
            topic, value=record.value, key=record.key, headers=record.headers,
            partition=-1 if record.partition is None else record.partition,
            timestamp=record.timestamp or 0, on_delivery=reported(index))
    unsent = producer.flush(WAIT_S)
    if errors:
        raise KafkaException(errors[0])
    if unsent:
        raise TimeoutError(f"{unsent} records were not acknowledged in {WAIT_S} s")
    return offsets
