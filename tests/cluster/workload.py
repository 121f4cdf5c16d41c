"""The clients that run during a fault, and the checks of what they were told."""

import contextlib
import functools
import itertools
import math
from collections.abc import Sequence

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)

from tests.clients.python.protocol import KafkaFailure
from tests.clients.suite.peer import Peer

from . import checks, replicas
from .admin import (
    GROUP,
    OFFSETS_TOPIC,
    PATIENCE_S,
    TRANSACTION,
    TRANSACTIONS_TOPIC,
    Admin,
    Overdue,
    Partition,
    partitions,
    require,
    until,
)
from .changes import TopicChanges, Witness
from .checks import Numbered, Replica
from .client import (
    CALL_S,
    INDEXES,
    LEDGER,
    LEDGER_REPLICAS,
    REJOIN_S,
    SPREAD_REPLICAS,
    TRANSACTION_RECORDS,
    TRANSACTION_TIMEOUT_MS,
    Client,
    bounded,
    coordinated_by,
    poll,
    transactional,
)
from .crossing import Crossing
from .launch import Cluster
from .nodes import JavaBroker, java
from .security import CLIENT

GROUP_SESSION_MS = 10_000
ABORT_EVERY = 5
# So that most faults meet an open transaction with pending offsets.
OPEN_S = 0.3
# Above `journal.direct.bytes`, so that both ways to a segment are used.
LARGE_BYTES, LARGE_EVERY = 70_000, 200


class Ledger(Client):
    """An idempotent producer with acks=all that never gives up a record, so no send may fail.

    It pipelines its requests unless the cluster has a Java broker. If that becomes the leader
    between two of them, librdkafka raises its epoch and stores a batch twice (its issue 4953).
    """

    pause_s = 0.1

    def __init__(self, cluster: Cluster, topic: str, count: int, per_tick: int = 1) -> None:
        super().__init__(cluster, f"{topic}-writer")
        self.topic, self.per_tick = topic, per_tick
        self.sent = 0
        self.acknowledged: list[list[Numbered]] = [[] for _ in range(count)]
        has_java = any(isinstance(one, JavaBroker) for one in cluster.brokers)
        self.producer = Producer(self.settings | {
            "enable.idempotence": True, "acks": "all", "message.timeout.ms": 0,
            "max.in.flight": 1 if has_java else 5,
            "request.timeout.ms": 4000, "queue.buffering.max.kbytes": 32 << 10})

    def send(self, size: int) -> None:
        """One record to each partition."""
        for index in range(len(self.acknowledged)):
            while True:
                with contextlib.suppress(BufferError):
                    self.producer.produce(self.topic, bytes(size), b"%d" % self.sent, index,
                                          on_delivery=self.on_delivery)
                    break
                require(self.producer.poll(PATIENCE_S), f"{self.name} makes no progress")
        self.sent += 1
        self.producer.poll(0)

    def step(self) -> None:
        if len(self.producer) < 3000:
            for _ in range(self.per_tick):
                self.send(LARGE_BYTES if self.sent % LARGE_EVERY == LARGE_EVERY // 2 else 100)
        self.producer.poll(0)

    def recover(self) -> None:
        raise AssertionError("the producer has raised an error; see clients.log")

    def on_delivery(self, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self.failure = self.failure or AssertionError(f"a send has failed: {error}")
        else:
            offset = message.offset()
            self.acknowledged[message.partition()].append(
                (-1 if offset is None else offset, int(message.key())))

    def successes(self) -> int:
        return min(map(len, self.acknowledged))

    def await_progress(self) -> None:
        """Until each partition has acknowledged a record that is sent from now on."""
        self.await_count(self.successes, self.sent + 2)

    def finish(self) -> None:
        """Stops sending, and waits for all acknowledgements."""
        self.over.set()
        if self.is_alive():
            self.join()
        unsent = self.producer.flush(PATIENCE_S)
        self.check_health()
        checks.check_progress(self.name, self.sent - unsent, self.sent)

    def check(self, admin: Admin) -> dict[int, list[Numbered]]:
        """Compares the replicas with each other and with the acknowledgements."""
        acknowledged = [list(records) for records in self.acknowledged]
        logs = {}
        for partition in admin.await_partitions(self.topic, lambda one: one.leader >= 0):
            name, records = str(partition), compare(admin, partition).committed()
            checks.check_acknowledged(name, acknowledged[partition.index])
            checks.check_sequence(name, records)
            checks.check_present(name, records, acknowledged[partition.index], "acknowledged")
            logs[partition.index] = records
        return logs


def member(client: Client, group: str) -> Consumer:
    return Consumer(client.settings | {
        "group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest",
        "session.timeout.ms": GROUP_SESSION_MS, "heartbeat.interval.ms": 1000,
        "isolation.level": "read_committed"})


class Reader(Client):
    """A member of a classic group. Before each commit it checks the previous one.

    A deposed coordinator, Kafka's too, serves old offsets until it learns of its successor. While
    `may_read_stale` the reader asks again without committing, so a lost commit stops its progress.
    """

    recovery_s = REJOIN_S

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster, "reader")
        self.group = coordinated_by(3, "readers")
        self.seen: list[set[Numbered]] = [set() for _ in INDEXES]
        self.positions = [-1 for _ in INDEXES]
        self.committed = list(self.positions)
        self.may_read_stale = False
        self.consumer = member(self, self.group)
        self.consumer.subscribe([LEDGER])

    def step(self) -> None:
        for message in poll(self.consumer):
            index, offset = message.partition(), message.offset()
            self.seen[index].add((offset, int(message.key())))
            self.positions[index] = max(self.positions[index], offset + 1)
        if self.positions == self.committed or min(self.positions) < 0:
            return
        for one in self.consumer.committed([TopicPartition(LEDGER, n) for n in INDEXES], CALL_S):
            if one.error is None and self.committed[one.partition] >= 0:
                name = f"{self.group} in {LEDGER}-{one.partition}"
                if self.may_read_stale and one.offset < self.committed[one.partition]:
                    self.settings["logger"].warning("reads a stale offset of %s", name)
                    return
                checks.check_offset(name, self.committed[one.partition], one.offset)
        offsets = [TopicPartition(LEDGER, *place) for place in enumerate(self.positions)]
        for one in self.consumer.commit(offsets=offsets, asynchronous=False):
            if one.error is not None:
                raise KafkaException(one.error)
        self.committed = list(self.positions)
        self.progress += 1

    def close(self) -> None:
        self.consumer.close()


class Copier(Client):
    """Copies the ledger to its own topic in transactions, and aborts some of them.

    After an abort it rewinds to the records of that transaction, not to the committed offsets. As
    in Apache Kafka, a coordinator that is cut off serves old offsets to the consumer, while the
    producer may already commit to its successor.
    """

    recovery_s = REJOIN_S

    def __init__(self, cluster: Cluster, name: str, group_coordinator: int) -> None:
        super().__init__(cluster, name)
        self.topic, self.group = name, coordinated_by(group_coordinator, name)
        self.transactional_id = coordinated_by(3, name)
        self.turns = itertools.count(1)


class RdkafkaCopier(Copier):
    """Uses the transaction protocol before KIP-890, in a classic group."""

    pause_s = 0.05

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster, "rdkafka-copy", group_coordinator=1)
        self.producer: Producer | None = None
        self.consumer: Consumer | None = None
        self.batch: list[Message] = []

    def open(self) -> None:
        self.producer = transactional(self, self.transactional_id)
        self.consumer = member(self, self.group)
        self.consumer.subscribe([LEDGER], on_assign=lambda *_: self.batch.clear())

    def step(self) -> None:
        if self.consumer is None:
            self.open()
        assert self.producer is not None and self.consumer is not None
        self.batch.clear()
        for message in poll(self.consumer):
            self.batch.append(message)
        if not self.batch:
            return
        self.producer.begin_transaction()
        for message in self.batch:
            self.producer.produce(self.topic, message.value(), message.key(), message.partition())
        following = {message.partition(): message.offset() + 1 for message in self.batch}
        bounded(self.producer.send_offsets_to_transaction,
                [TopicPartition(LEDGER, *place) for place in following.items()],
                self.consumer.consumer_group_metadata())
        self.over.wait(OPEN_S)
        if next(self.turns) % ABORT_EVERY:
            bounded(self.producer.commit_transaction)
            self.progress += 1
            return
        bounded(self.producer.flush)
        bounded(self.producer.abort_transaction)
        firsts = {message.partition(): message.offset() for message in reversed(self.batch)}
        places = [TopicPartition(LEDGER, *place) for place in firsts.items()]
        for place in places:
            self.consumer.seek(place)
        for one in self.consumer.committed([TopicPartition(LEDGER, n) for n in firsts], CALL_S):
            assert one.offset <= firsts[one.partition], f"an aborted offset is committed: {one}"

    def recover(self) -> None:
        self.close()

    def close(self) -> None:
        if self.consumer is not None:
            self.consumer.close()
        self.producer = self.consumer = None


class JavaCopier(Copier):
    """Uses the transaction protocol of KIP-890, in a group of KIP-848."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster, "java-copy", group_coordinator=3)
        jvm = java("128m", "warn")
        if cluster.security:
            jvm.append(f"-Dclient.properties={cluster.security.properties(CLIENT)}")
        command = [*jvm, "ClientAdapter", "consumer", cluster.bootstrap]
        self.adapter = Peer(self.name, command, cluster.directory / "java-client.log", None)
        self.is_open = False

    def step(self) -> None:
        if not self.is_open:
            self.adapter.call(
                "copier_open", id=self.name, group=self.group, protocol="consumer", topics=[LEDGER],
                assignor=None, instance=None, transactional_id=self.transactional_id,
                timeout_ms=TRANSACTION_TIMEOUT_MS, codec="none", target=self.topic,
                count=TRANSACTION_RECORDS)
            self.is_open = True
        is_commit = next(self.turns) % ABORT_EVERY != 0
        count = self.adapter.call(
            "copier_copy", id=self.name, ms=500, commit=is_commit, rewinds=True)
        if count and is_commit:
            self.progress += 1

    def recover(self) -> None:
        try:
            if self.is_open and not self.adapter.owed and not self.over.is_set():
                self.adapter.call("copier_close", id=self.name)
        except (KafkaFailure, RuntimeError, OSError):
            self.adapter.stop()
        self.is_open = False

    def close(self) -> None:
        self.adapter.stop()


def compare(admin: Admin, partition: Partition) -> Replica:
    """Checks that all replicas are equal below the high watermark, and returns one."""
    def high_watermark() -> int:
        current = partitions(admin.any_broker(), partition.topic)[partition.index]
        require(current.leader >= 0, current.describe())
        return replicas.high_watermark(admin.cluster.broker(current.leader), partition)

    end = until(high_watermark)
    read = [replicas.read(admin.cluster.broker(one), partition, end) for one in partition.replicas]
    checks.check_replicas(str(partition), read)
    return read[0]


class Workload:
    """A ledger, a group that reads it, and two transactional copies of it.

    Under Corelog's controllers there are topic changes and a witness too, and on combined nodes the
    crossing transactions. `is_light` leaves out all groups and transactions, which take seconds to
    recover. If only one broker runs, it has the only replica of each partition.
    """

    def __init__(self, admin: Admin, is_light: bool = False) -> None:
        self.admin, cluster = admin, admin.cluster
        self.is_single = len(admin.running()) == 1
        self.ledger = Ledger(cluster, LEDGER, len(INDEXES))
        self.create(LEDGER, LEDGER_REPLICAS)
        self.reader: Reader | None = None
        self.copiers: list[Copier] = []
        self.crossing: Crossing | None = None
        self.changes: TopicChanges | None = None
        self.witness: Witness | None = None
        if cluster.has_own_controllers:
            self.changes = TopicChanges(cluster, 1 if self.is_single else 3)
            self.witness = Witness(cluster)
        if not is_light:
            self.add_groups_and_transactions()
        self.clients: Sequence[Client] = list(filter(None, [
            self.ledger, self.reader, *self.copiers, self.crossing, self.changes, self.witness]))

    def create(self, topic: str, replicas: Sequence[Sequence[int]]) -> None:
        if self.is_single:
            self.admin.create(topic, [(1,)] * len(replicas))
        else:
            self.admin.create(topic, replicas, min_insync_replicas=2)

    def add_groups_and_transactions(self) -> None:
        admin, cluster = self.admin, self.admin.cluster
        self.copiers = [RdkafkaCopier(cluster), JavaCopier(cluster)]
        for copier in self.copiers:
            self.create(copier.topic, SPREAD_REPLICAS)
        if cluster.is_combined:
            self.create(Crossing.topic, SPREAD_REPLICAS)
            self.crossing = Crossing(cluster)
        for topic, key_type in ((OFFSETS_TOPIC, GROUP), (TRANSACTIONS_TOPIC, TRANSACTION)):
            admin.coordinator("any", key_type)
            if not self.is_single:
                admin.reassign(topic, SPREAD_REPLICAS)
        admin.settle()
        self.reader = Reader(cluster)
        assert self.is_single or admin.coordinator(self.reader.group, GROUP).id == 3

    def start(self) -> None:
        for client in self.clients:
            client.start()
        self.await_progress()

    def await_progress(self) -> None:
        for client in self.clients:
            client.await_progress()

    def check_metadata(self) -> None:
        """Comes first, since a lost topic or a second leader would explain any other failure."""
        for client in filter(None, (self.witness, self.changes)):
            client.check()

    def check_ledger(self, is_final: bool = False) -> None:
        if self.reader is None:
            self.ledger.check(self.admin)
            return
        positions = [math.inf if is_final else one for one in self.reader.positions]
        seen = [set(records) for records in self.reader.seen]
        for index, records in self.ledger.check(self.admin).items():
            checks.check_present(f"{LEDGER}-{index}", records, seen[index], "read")
            checks.check_delivered(f"{LEDGER}-{index}", records, seen[index], positions[index])

    def check(self, is_final: bool = False) -> None:
        """The checks that hold while the clients run."""
        self.check_ledger(is_final)
        copies = {copier.topic for copier in self.copiers}
        ended = self.crossing.ended() if self.crossing else []
        crossed = []
        for partition in self.admin.settle():
            if partition.topic in copies:
                checks.check_copy(str(partition), compare(self.admin, partition).committed())
            elif partition.topic == Crossing.topic:
                crossed.append(compare(self.admin, partition).committed())
            elif partition.topic.startswith("__"):
                compare(self.admin, partition)
        checks.check_transactions(ended, crossed)
        for client in self.clients:
            client.check_health()

    def finish(self) -> None:
        """Ends the ledger. Every other client must then reach its end, exactly."""
        self.ledger.finish()
        for consumer in filter(None, (self.reader, *self.copiers)):
            consumer.is_idle = True
        ends = [self.ledger.sent for _ in INDEXES]

        def attempt(client: Reader | Copier) -> None:
            client.check_health()
            committed = self.admin.committed(client.group, LEDGER, INDEXES)
            require(committed == ends, f"{client.group} has committed {committed} of {ends}")

        try:
            for client in filter(None, (self.reader, *self.copiers)):
                until(functools.partial(attempt, client))
        except Overdue as why:
            self.check_ledger(is_final=True)
            raise checks.Anomaly(checks.STUCK, str(why)) from None
        self.check_metadata()
        self.check(is_final=True)
        for copier in self.copiers:
            for partition in self.admin.await_partitions(copier.topic, lambda _: True):
                copied = compare(self.admin, partition).committed()
                checks.check_copy(str(partition), copied, self.ledger.sent)

    def close(self) -> None:
        """Gives the clients a moment to leave. One that waits for a dead cluster is abandoned."""
        for client in self.clients:
            client.over.set()
        for client in filter(Client.is_alive, self.clients):
            client.join(3)
        for copier in self.copiers:
            if isinstance(copier, JavaCopier):
                copier.close()
