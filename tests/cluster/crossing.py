"""Pairs of overlapping transactions that try to read each other's records."""

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from .checks import Transaction
from .client import INDEXES, REJOIN_S, Client, bounded, coordinated_by, poll, transactional
from .launch import Cluster

# Odd, so that the first and the second of a pair are aborted in turn.
ABORT_EVERY = 3
# Time for a broker to deliver records that it should withhold.
EXPOSED_S = 0.1


class Crossing(Client):
    """Both transactions write to every partition, and read with `read_committed` until they end."""

    recovery_s = REJOIN_S
    topic = "crossed"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster, "crossing")
        self.producers: list[Producer] = []
        self.history: list[Transaction] = []
        self.ended_count = 0
        self.consumer = Consumer(self.settings | {
            "group.id": "unused", "enable.auto.commit": False, "isolation.level": "read_committed"})
        self.consumer.assign([TopicPartition(self.topic, n, OFFSET_BEGINNING) for n in INDEXES])

    def ended(self) -> list[Transaction]:
        """The transactions that have ended, or whose producers have been fenced."""
        return self.history[:self.ended_count]

    def step(self) -> None:
        if not self.producers:
            self.producers = [
                transactional(self, coordinated_by(broker, self.name)) for broker in (1, 2)]
        self.ended_count = len(self.history)
        pair = [Transaction(self.ended_count + n) for n in range(len(self.producers))]
        self.history += pair
        for producer, transaction in zip(self.producers, pair, strict=True):
            producer.begin_transaction()
            for index in INDEXES:
                producer.produce(self.topic, b"", b"%d" % transaction.number, index)
        for producer in self.producers:
            bounded(producer.flush)
        for position, producer in enumerate(self.producers):
            self.over.wait(EXPOSED_S)
            for message in poll(self.consumer):
                for transaction in pair[position:]:
                    transaction.reads.add(int(message.key()))
            self.end(producer, pair[position])
        self.progress += any(transaction.reads for transaction in pair)

    def end(self, producer: Producer, transaction: Transaction) -> None:
        if transaction.number % ABORT_EVERY:
            transaction.is_committed = None
            bounded(producer.commit_transaction)
            transaction.is_committed = True
        else:
            bounded(producer.abort_transaction)

    def recover(self) -> None:
        self.producers = []

    def close(self) -> None:
        self.consumer.close()
        self.producers = []
