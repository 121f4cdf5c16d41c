"""With every disk at its reserve, only producers stop."""


from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from ..admin import PATIENCE_S, require, until
from ..client import INDEXES, SPREAD_REPLICAS, client_settings
from ..machine import Disk
from ..plans import staged
from ..queue_stage import QUEUE_SETTINGS
from ..queues import REJECT_EVERY, Queue
from ..records import send
from ..stage import Stage

# A little below `disk.reserve.bytes`. A follower that a busy machine has dropped from the ISR may
# use only an eighth of the reserve to catch up.
FREE_BYTES = (16 << 20) - (64 << 10)
TOPIC = "orders"


def begin_transaction(stage: Stage, name: str) -> Producer:
    producer = Producer(client_settings(stage.cluster, name) | {
        "transactional.id": name, "transaction.timeout.ms": 600_000})
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    for index in INDEXES:
        producer.produce(TOPIC, name.encode(), partition=index)
    assert producer.flush(PATIENCE_S) == 0, f"the records of {name} get no response"
    return producer


def read_and_commit(stage: Stage) -> None:
    """The group is the cluster's first, so its internal topic is created on the full disks."""
    consumer = Consumer(client_settings(stage.cluster, "reader") | {
        "group.id": "reader", "isolation.level": "read_committed", "auto.commit.interval.ms": 200})
    consumer.assign([TopicPartition(TOPIC, index, 0) for index in INDEXES])
    values: list[bytes] = []

    def attempt() -> None:
        values.extend(one.value() for one in consumer.consume(10, 0.2) if not one.error())
        require(values == [b"committed"] * len(INDEXES), f"the consumer has read {values}")
        offsets = stage.admin.committed("reader", TOPIC, INDEXES)
        require(min(offsets) >= 2, f"the committed offsets are {offsets}")

    try:
        until(attempt)
    finally:
        consumer.close()


@staged("reserve", "combined", quick=True, is_loaded=False, settings=QUEUE_SETTINGS)
def test_all_disks(stage: Stage) -> None:
    disks = []
    for broker in stage.cluster.brokers:
        if not isinstance(broker.disk, Disk):
            raise broker.disk
        disks.append(broker.disk)
        stage.expect_errors(broker, "disk is full", "no disk space")
    stage.admin.create(TOPIC, SPREAD_REPLICAS, min_insync_replicas=2)
    stage.admin.create("probe", SPREAD_REPLICAS[:1], min_insync_replicas=2)
    queue = Queue(stage.admin, kinds=["librdkafka"], has_letters=True)
    assert stage.running is not None
    stage.running.callback(queue.close)
    queue.writer.per_tick = REJECT_EVERY
    queue.pause(True)
    queue.start()
    queue.writer.await_progress()
    queue.writer.finish()
    aborted, committed = (begin_transaction(stage, name) for name in ("aborted", "committed"))
    stage.admin.settle()

    # The first broker to fill up is fenced, so every write then needs both of the others.
    disks[0].leave(FREE_BYTES)
    stage.admin.await_partitions(TOPIC, lambda one: 1 not in one.isr)
    for disk in disks[1:]:
        disk.leave(FREE_BYTES)
    until(lambda: require(all("disk is full" in one.log.read_text()
                              for one in stage.cluster.brokers), "a broker has room"))
    until(lambda: require(send(stage, "probe", range(1)) == [KafkaError.KAFKA_STORAGE_ERROR],
                          "producers are not refused"))
    aborted.abort_transaction(PATIENCE_S)
    committed.commit_transaction(PATIENCE_S)
    read_and_commit(stage)
    queue.pause(False)
    queue.check()
    until(lambda: require(queue.rejected, "no rejection is confirmed"))
    queue.check_letters()

    for disk in disks:
        disk.free()
    until(lambda: require(send(stage, "probe", range(1)) == [0], "producers are refused"))
