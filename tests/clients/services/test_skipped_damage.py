"""Clients work again after `corelog topic skip-damage` in each internal topic.

A scenario is a generator. Its first step writes the topic. The other two check the clients: after
the remedy, and after a restart.
"""

import functools
import itertools
import subprocess

from confluent_kafka import Consumer, Producer, TopicPartition

from tests.clients.differential.batches import TRANSACTIONAL, batch
from tests.clients.services.loss_support import (
    SETTINGS,
    add_jobs,
    damage,
    directory,
    each_on_a_node,
    follow_remedy,
    own_node,
    pass_jobs,
    take,
)
from tests.clients.services.test_cli import record, schema
from tests.clients.services.test_queues import ask, describe, queue
from tests.clients.services.test_shares import connect
from tests.clients.suite.report import eventually, expect

WAIT_S = 60
ALL, FIRST, LAST, ALL_BUT_FIRST = slice(None), slice(1), slice(-1, None), slice(1, None)


def register(node, name):
    body = {"schema": record(name=name)}
    return node.registry.post(f"/subjects/{name}/versions", body).ok()["id"]


def compact_schemas(node):
    """Two settings of one key follow the skip, and compaction drops the first."""
    node.cli("config", "set", "topic", "_schemas", "segment.ms=1", "min.cleanable.dirty.ratio=0")
    node.registry.put("/config", {"compatibility": "FORWARD_TRANSITIVE"}).ok()
    levels = itertools.cycle(["NONE", "BACKWARD"])

    def is_compacted():
        node.registry.put("/config", {"compatibility": next(levels)}).ok()
        return "FORWARD_TRANSITIVE" not in node.cli("consume", "_schemas")

    eventually(is_compacted, True, "the compaction")


def schemas(node, compacts=False):
    ids, backup = {name: register(node, name) for name in "abc"}, f"{node.data}.json"
    schema(node, "export", backup)
    yield
    if compacts:
        compact_schemas(node)
    else:
        ids["d"] = register(node, "d")
    yield
    node.registry.get(f"/schemas/ids/{ids['c']}").error(40403)
    ids["e"] = register(node, "e")
    expect(len(set(ids.values())), len(ids), f"the distinct ids of {ids}")
    node.await_log("WARN", "damaged records of _schemas")
    schema(node, "import", backup)
    expect({name: register(node, name) for name in ids}, ids, "the ids after the import")


def jobs(node, warning=None):
    """The group begins at the latest offset, so a new start offset would skip waiting jobs."""
    pass_jobs(node, queue(node, "jobs"), "first")
    node.cli("config", "set", "group", "jobs", "share.auto.offset.reset=latest")
    for step in range(2):
        waiting = add_jobs(node, "jobs", f"step-{step}", 2)
        yield
        taken = []
        while waiting[-1] not in taken:
            found = take(node, "jobs", 1)
            assert found and found[0] not in taken, f"{found} follows {taken}, without {waiting}"
            taken += found
        expect(taken[-2:], waiting, "the last jobs")
        expect(describe(node, "jobs")["partitions"][0]["depth"], 0, "the depth")
    if warning:
        node.await_log("WARN", warning)


def read(consumer, count):
    return [message.value().decode() for message in consumer.consume(count, WAIT_S)]


def offsets(node, protocol):
    def consume(prefix):
        values = add_jobs(node, "events", prefix, 2)
        consumer = Consumer(node.kafka_config() | {
            "group.id": "readers", "group.protocol": protocol, "auto.offset.reset": "earliest"})
        try:
            consumer.subscribe(["events"])
            expect(read(consumer, 2), values, "the records")
            consumer.commit(asynchronous=False)
        finally:
            consumer.close()

    node.cli("topic", "create", "events")
    consume("first")
    yield
    node.cli("group", "reset", "readers", "--topic", "events", "--to", "latest")
    consume("second")
    yield
    consume("third")


def transactions(node):
    """The partition has later epochs of the producer, and a transaction that the log forgets."""
    def commit(value):
        producer = Producer(node.kafka_config() | {"transactional.id": "writer"})
        producer.init_transactions(WAIT_S)
        producer.list_topics("events", WAIT_S)
        producer.begin_transaction()
        producer.produce("events", value)
        producer.commit_transaction(WAIT_S)

    def begin():
        answer = connect(node).send(
            "InitProducerId", 4, TransactionalId="writer", TransactionTimeoutMs=600_000)
        expect(answer["ErrorCode"], 0, "the error code")
        assert (producer := (answer["ProducerId"], answer["ProducerEpoch"])) not in given, given
        given.append(producer)
        return producer

    given, values = [], ["first"]
    node.cli("topic", "create", "events")
    commit("first")
    begin()
    records = batch([b"open"], attributes=TRANSACTIONAL, producer=begin(), sequence=0)
    answer = connect(node).send(
        "Produce", 12, TransactionalId="writer", Acks=-1, TimeoutMs=30_000,
        TopicData=[{"Name": "events", "PartitionData": [{"Index": 0, "Records": records}]}])
    expect(answer["Responses"][0]["PartitionResponses"][0]["ErrorCode"], 0, "the error code")
    for value in ("second", "third"):
        yield
        begin()
        commit(value)
        values.append(value)
        for one in ask(node, "transaction", "find-hanging", "--longer-than", "0s")["transactions"]:
            node.cli("transaction", "abort", "events", "0", f"--start-offset={one['start_offset']}")
        consumer = Consumer(node.kafka_config() | {"group.id": "-", "enable.auto.commit": False})
        consumer.assign([TopicPartition("events", 0, 0)])
        found = read(consumer, len(values))
        consumer.close()
        expect(found, values, "the committed records")


# By topic: the words of the warning, and what loads the topic's state.
TOPICS = {
    "_schemas": ("may have lost schemas", lambda node: node.registry.get("/subjects").ok()),
    "__share_group_state": ("may have lost acknowledgements", lambda node: describe(node, "jobs")),
    "__consumer_offsets": ("may have lost committed", lambda node: node.cli("group", "list")),
    "__transaction_state": ("may have lost their", lambda node: node.cli("transaction", "list")),
}
PARTLY_LOST = functools.partial(jobs, warning="has lost a part of its state in jobs-0")
WHOLLY_LOST = functools.partial(jobs, warning="had lost their share state")
# The topic, the damaged batches, the scenario, and whether the state is loaded before the damage.
ROWS = {
    "share-all": ("__share_group_state", ALL, WHOLLY_LOST, False),
    "share-snapshot": ("__share_group_state", FIRST, PARTLY_LOST, False),
    "share-updates": ("__share_group_state", ALL_BUT_FIRST, PARTLY_LOST, False),
    "share-loaded": ("__share_group_state", FIRST, PARTLY_LOST, True),
    "schemas-all": ("_schemas", ALL, schemas, False),
    "schemas-compacted": ("_schemas", LAST, functools.partial(schemas, compacts=True), False),
    "schemas-loaded": ("_schemas", LAST, schemas, True),
    "offsets-classic": ("__consumer_offsets", ALL, lambda node: offsets(node, "classic"), False),
    "offsets-loaded": ("__consumer_offsets", FIRST, lambda node: offsets(node, "consumer"), True),
    "offsets-share": ("__consumer_offsets", ALL, jobs, False),
    "transactions-all": ("__transaction_state", ALL, transactions, False),
    "transactions-epochs": ("__transaction_state", ALL_BUT_FIRST, transactions, False),
    "transactions-loaded": ("__transaction_state", ALL_BUT_FIRST, transactions, True),
}


def run(topic, batches, scenario, is_loaded, node):
    (warning, load), steps = TOPICS[topic], scenario(node)
    next(steps)
    path = directory(node, topic)
    node.broker.stop()
    if is_loaded:
        node.start()
        load(node)
    damage(path, batches)
    if not is_loaded:
        node.start()
    output = follow_remedy(node, topic)
    next(steps)
    node.broker.restart()
    next(steps, None)
    assert warning in output, output
    node.await_log("WARN", "has dropped the damaged offsets", warning)


def test_internal_topics(site):
    each_on_a_node(site, {name: functools.partial(run, *row) for name, row in ROWS.items()})


def test_the_metadata_log_is_never_skipped(site):
    """Its last batch reserves producer ids, which a start without that batch would give again."""
    def producer_id():
        return connect(node).send("InitProducerId", 4, TransactionalId=None)["ProducerId"]

    with own_node(site, "metadata") as node:
        first, path = producer_id(), node.data / "topics/AAAAAAAAAAAAAAAAAAAAAQ/0"
        skip = node.attempt("topic", "skip-damage", "__cluster_metadata", "--partition", "0")
        assert skip.returncode, skip
        node.broker.stop()
        damage(path, LAST)
        start = subprocess.run(
            node.broker.command(), capture_output=True, text=True, timeout=WAIT_S)
        assert start.returncode and "is damaged" in start.stderr, start
        damage(path, LAST)  # flips the bit back, as a backup would
        node.start()
        assert (second := producer_id()) > first >= 0

        node.broker.stop()
        node.configure(SETTINGS | {"metadata.log.max.snapshot.interval.ms": 100})
        node.start()
        eventually(lambda: any(path.glob("*.checkpoint")), True, "a snapshot")
        node.broker.stop()
        damage(path, ALL)
        node.start()
        assert producer_id() > second
