"""Validation of schema ids on produce, and the conditional append to `_schemas`.

Most nodes here run no services: the tests write the registry's records themselves.
"""

import base64
import functools
import json
import os
import re
import struct
import uuid

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from tests.clients.differential import batches
from tests.clients.differential.connection import Connection
from tests.clients.services.nodes import PASSWORDS, SERVICES
from tests.clients.suite.report import eventually, expect, side_by_side

SCHEMAS = "_schemas"
KEYS, VALUES = "confluent.key.schema.validation", "confluent.value.schema.validation"
STRATEGY = "confluent.value.subject.name.strategy"
CLASSES = "io.confluent.kafka.serializers.subject."
NO_SERVICES = dict.fromkeys(SERVICES.values())
OFFSET_OUT_OF_RANGE, NOT_LEADER, NOT_ENOUGH_REPLICAS, INVALID_RECORD = 1, 6, 19, 87
WAIT_S = 60


@pytest.fixture
def node(site):
    """A node without services. It has two shards if the machine has two cores."""
    cores = ",".join(map(str, sorted(os.sched_getaffinity(0))[:2]))
    return site.node("validation", NO_SERVICES | {"cores": cores})


def framed(id, payload=b"x"):
    return struct.pack(">bi", 0, id) + payload


def create(node, topic, config, replicas=None):
    """`replicas` has the brokers of each partition."""
    admin = AdminClient(node.kafka_config() | {"log_level": 0})
    replicas = replicas or [[node.id]]
    new = NewTopic(topic, len(replicas), replica_assignment=replicas, config=config)
    admin.create_topics([new])[topic].result(WAIT_S)


def create_schemas(node, replicas=None):
    create(node, SCHEMAS, {"cleanup.policy": "compact", "min.insync.replicas": "1"}, replicas)


def delete_schemas(node):
    node.cli("topic", "alter", SCHEMAS, "--config", "deletion.protection=false")
    admin = AdminClient(node.kafka_config() | {"log_level": 0})
    admin.delete_topics([SCHEMAS])[SCHEMAS].result(WAIT_S)


def connect(node, user="admin"):
    connection = Connection(("127.0.0.1", node.ports["client"]))
    if node.is_secured:
        connection.send("SaslHandshake", 1, Mechanism="PLAIN")
        login = f"\0{user}\0{PASSWORDS[user]}".encode()
        expect(connection.send("SaslAuthenticate", 2, AuthBytes=login)["ErrorCode"], 0, "login")
    return connection


def send(connection, topic, batch, partition=0, acks=-1):
    """The response for one batch, once the broker knows that it leads the partition."""
    data = [{"Name": topic, "PartitionData": [{"Index": partition, "Records": batch}]}]
    answers = []

    def is_leader():
        response = connection.send("Produce", 9, Acks=acks, TimeoutMs=30_000, TopicData=data)
        answers.append(response["Responses"][0]["PartitionResponses"][0])
        return answers[-1]["ErrorCode"] not in (KafkaError.UNKNOWN_TOPIC_OR_PART, NOT_LEADER)

    eventually(is_leader, True, f"a leader of {topic}-{partition}")
    return answers[-1]


def verdict(connection, topic, id, partition=0):
    return send(connection, topic, batches.batch([framed(id)]), partition)["ErrorCode"]


def register(connection, subject, id, version=1, **fields):
    """Writes a version as the registry does; `deleted=None` writes its tombstone."""
    key = {"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1}
    schema = json.dumps({"type": "fixed", "name": "f", "size": id})
    value = {"subject": subject, "version": version, "id": id, "schema": schema, "deleted": False}
    value = None if fields.get("deleted", False) is None else json.dumps(value | fields).encode()
    batch = batches.batch([value], key=json.dumps(key, separators=(",", ":")).encode())
    eventually(lambda: send(connection, SCHEMAS, batch)["ErrorCode"], 0, f"a write of {subject}")


def deliver(producer, topic, records):
    """The error of each record, which is the arguments of `produce`."""
    errors = []
    for record in records:
        producer.produce(topic, on_delivery=lambda error, _: errors.append(error), **record)
    expect(producer.flush(WAIT_S), 0, "undelivered records")
    return errors


def values(node, topic, count, partition=0):
    consumer = Consumer(node.kafka_config() | {"group.id": "validation"})
    consumer.assign([TopicPartition(topic, partition, 0)])
    found = [message.value() for message in consumer.consume(count, WAIT_S)]
    consumer.close()
    return found


def metric(node, name):
    page = node.metrics.get("/metrics").body.decode()
    return float(re.search(rf"(?m)^{name} (\S+)$", page)[1])


def test_configs(node):
    admin = AdminClient(node.kafka_config())

    def described():
        (result,) = admin.describe_configs([ConfigResource("topic", "configs")]).values()
        entries = result.result(WAIT_S).items()
        return {name: it.value for name, it in entries if name.startswith("confluent.")}

    node.cli("topic", "create", "configs")
    expect(described(), {}, "the configs of a topic without validation")
    connection = connect(node)
    expect(verdict(connection, "configs", 1), 0, "a batch without validation")
    node.cli("topic", "alter", "configs", "--config", f"{VALUES}=true")
    node.cli("config", "set", "topic", "configs", f"{STRATEGY}={CLASSES}TopicNameStrategy")
    expect(described(), {VALUES: "true", STRATEGY: f"{CLASSES}TopicNameStrategy"}, "the configs")
    expect(verdict(connection, "configs", 1), INVALID_RECORD, "a batch before any schema")
    for config in (f"{STRATEGY}=com.example.Own", f"{KEYS}=yes"):
        refused = node.attempt("topic", "alter", "configs", "--config", config)
        expect(config.split("=")[0] in refused.stderr, True, f"{config}: {refused.stderr}")
    node.cli("topic", "alter", "configs", "--config", f"{VALUES}=false")
    expect(verdict(connection, "configs", 1), 0, "a batch after validation")


@pytest.fixture
def connection(node):
    """A connection to the single node, which has `_schemas`."""
    create_schemas(node)
    return connect(node)


def test_records(node, connection):
    guid = uuid.uuid4()
    create(node, "orders", {KEYS: "true", VALUES: "true"})
    register(connection, "orders-key", 1)
    register(connection, "orders-value", 2, md5=base64.b64encode(guid.bytes).decode())
    register(connection, "other-value", 3)
    register(connection, ":.staging:orders-value", 4)
    header = "__value_schema_id"
    valid = [
        {"key": framed(1), "value": framed(2)},
        {"key": None, "value": None},
        {"value": b"x", "headers": {header: b"\1" + guid.bytes}},
        {"value": framed(2, bytes(600_000))},
    ]
    invalid = [
        {"value": framed(2), "headers": {header: b"\1" + bytes(16)}},
        {"value": framed(3)},
        {"value": framed(4)},
        {"value": framed(99, bytes(600_000))},
        {"key": framed(2), "value": framed(2)},
        {"value": b'{"id": 1}'},
        {"value": b""},
    ]
    before = metric(node, "corelog_schema_invalid_batches_total")
    codecs = ("none", "gzip", "snappy", "lz4", "zstd")
    for codec in codecs:
        producer = Producer(node.kafka_config() | {"compression.type": codec, "linger.ms": 0})
        errors = [deliver(producer, "orders", [record])[0] for record in valid + invalid]
        expected = [None] * len(valid) + [INVALID_RECORD] * len(invalid)
        expect([error and error.code() for error in errors], expected, f"the errors in {codec}")
    refused = metric(node, "corelog_schema_invalid_batches_total") - before
    expect(refused, len(codecs) * len(invalid), "refused batches")
    expect(node.child(), None, "the process of the services")


def test_record_errors(node, connection):
    register(connection, "mixed-value", 10)
    create(node, "mixed", {VALUES: "true", "compression.type": "zstd"})
    mixed = [framed(10), framed(11), None, b"text", framed(10), framed(11)]
    for attributes in (0, batches.GZIP):
        answer = send(connection, "mixed", batches.batch(mixed, attributes=attributes))
        listed = [one["BatchIndex"] for one in answer["RecordErrors"]]
        expect((answer["ErrorCode"], listed), (INVALID_RECORD, [1, 3, 5]), "the invalid records")
        for part in ("Record 1 ", "schema id 11", "mixed-value"):
            expect(part in answer["ErrorMessage"], True, f"{part} in {answer['ErrorMessage']}")
        why = answer["RecordErrors"][1]["BatchIndexErrorMessage"]
        expect("the value has no schema id" in why, True, why)
    many = send(connection, "mixed", batches.batch([framed(id) for id in range(1001)]))
    expect(many["ErrorCode"], INVALID_RECORD, "too many schemas")
    expect("1000 schemas" in many["ErrorMessage"], True, many["ErrorMessage"])
    node.await_log("batch-schemas")
    answer = send(connection, "mixed", batches.batch([framed(10)]))
    expect((answer["ErrorCode"], answer["BaseOffset"]), (0, 0), "the first stored batch")


def test_strategies(node, connection):
    subjects = {20: "shop.Order", 21: "by-both-shop.Order", 22: "by-both-value", 23: "any-key"}
    subjects |= {25: "shop.Other", 26: "by-both-eu-shop.Order"}
    for id, subject in subjects.items():
        schema = {"type": "record", "name": "shop.Order", "doc": str(id), "fields": []}
        register(connection, subject, id, schema=json.dumps(schema))
    for topic, strategy, accepted in (
        ("by-record", "RecordNameStrategy", [20]),
        ("by-both", "TopicRecordNameStrategy", [21]),
    ):
        create(node, topic, {VALUES: "true", STRATEGY: CLASSES + strategy})
        found = [id for id in (*subjects, 24) if verdict(connection, topic, id) == 0]
        expect(found, accepted, f"the ids of {strategy}")


def test_transactions(node, connection):
    register(connection, "payments-value", 30)
    create(node, "payments", {VALUES: "true"})
    for payload, id in ((b"first", 30), (b"refused", 31), (b"last", 30)):
        producer = Producer(node.kafka_config() | {"transactional.id": "v", "log_level": 0})
        producer.init_transactions(WAIT_S)
        producer.begin_transaction()
        (error,) = deliver(producer, "payments", [{"value": framed(id, payload)}])
        expect(error and error.code(), INVALID_RECORD if id == 31 else None, payload)
        (producer.abort_transaction if error else producer.commit_transaction)(WAIT_S)
    expect(values(node, "payments", 2), [framed(30, b"first"), framed(30, b"last")], "the records")


def test_deletes_and_restart(node, connection):
    create(node, "deletes", {VALUES: "true"})
    for version, id in enumerate((40, 41), 1):
        register(connection, "deletes-value", id, version)
        expect(verdict(connection, "deletes", id), 0, "a new version")
        register(connection, "deletes-value", id, version, deleted=True)
    register(connection, "deletes-value", 41, 2, deleted=None)
    eventually(lambda: verdict(connection, "deletes", 41), INVALID_RECORD, "a deleted version")
    expect(verdict(connection, "deletes", 40), 0, "a soft-deleted version")
    expect(send(connection, SCHEMAS, batches.batch([b"\xff"], key=b"{"))["ErrorCode"], 0, "noise")
    node.broker.restart()
    connection.socket = None
    eventually(lambda: verdict(connection, "deletes", 40), 0, "a version after a restart")
    expect(verdict(connection, "deletes", 41), INVALID_RECORD, "a deleted version after a restart")


def noop(offset, **options):
    return batches.batch([None], key=b'{"keytype":"NOOP","magic":0}', offset=offset, **options)


def race(node, writers=6, rounds=10):
    """Of the writers that expect one offset, exactly one appends. Returns the log end offset."""
    connections = [connect(node) for _ in range(writers)]
    first = send(connections[0], SCHEMAS, noop(0))["BaseOffset"] + 1
    for offset in range(first, first + rounds):
        answers = []

        def write(connection, offset=offset, answers=answers):
            answer = send(connection, SCHEMAS, noop(offset))
            answers.append((answer["ErrorCode"], answer["BaseOffset"]))

        side_by_side([functools.partial(write, one) for one in connections])
        lost = [(OFFSET_OUT_OF_RANGE, -1)] * (writers - 1)
        expect(sorted(answers), [(0, offset), *lost], f"the writers at offset {offset}")
    return first + rounds


def test_conditional_append(node, connection):
    create(node, "unconditional", {})
    expect(send(connection, "unconditional", noop(0))["ErrorCode"], 0, "the first batch")
    warnings = node.logged().count("WARN")
    end = race(node)
    for what, topic, batch, acks, code in (
        ("a gap", SCHEMAS, noop(end + 1), -1, OFFSET_OUT_OF_RANGE),
        ("a negative offset", SCHEMAS, noop(-1), -1, INVALID_RECORD),
        ("acks=1", SCHEMAS, noop(end), 1, INVALID_RECORD),
        ("a producer id", SCHEMAS, noop(end, producer=(7, 0), sequence=0), -1, INVALID_RECORD),
        ("another topic", "unconditional", noop(1), -1, INVALID_RECORD),
    ):
        expect(send(connection, topic, batch, acks=acks)["ErrorCode"], code, what)
    expect(node.logged().count("WARN"), warnings, "warnings in the log")
    node.cli("topic", "alter", SCHEMAS, "--config", "compression.type=lz4")
    codes = [send(connection, SCHEMAS, noop(end))["ErrorCode"] for _ in range(2)]
    expect(codes, [0, OFFSET_OUT_OF_RANGE], "batches that the broker compresses")


def test_cluster(site):
    nodes = site.new_cluster("validation", NO_SERVICES)
    follow_schemas(*nodes)
    lose_schemas(*nodes)
    cut_off(*nodes)


def follow_schemas(first, second, third):
    """Node 3 never has a replica of `_schemas`. In the end node 1 has the only replica."""
    create(third, "events", {VALUES: "true", "min.insync.replicas": "1"}, [[3], [2], [1]])
    events = connect(third)
    expect(verdict(events, "events", 1), INVALID_RECORD, "a batch before any schema")
    create_schemas(first, [[1, 2]])
    schemas = connect(first)
    for id in range(1, 11):
        register(schemas, "events-value", id, id)
        expect(verdict(events, "events", id), 0, "a schema of a moment ago")

    end = race(first)
    first.allow("alice", "--operation", "write", "--topic", SCHEMAS)
    alice = connect(first, "alice")
    attempt = functools.partial(send, alice, SCHEMAS, noop(end))
    eventually(lambda: attempt()["ErrorCode"], INVALID_RECORD, "a writer without ClusterAction")

    first.kill()
    register(connect(second), "events-value", 11, 11)
    eventually(lambda: verdict(events, "events", 11), 0, "a schema at the new leader")
    first.start()

    delete_schemas(third)
    eventually(lambda: verdict(events, "events", 1), INVALID_RECORD, "a schema of a deleted topic")
    create_schemas(first, [[1]])
    register(connect(first), "events-value", 12)
    eventually(lambda: verdict(events, "events", 12), 0, "a schema of the new topic")
    expect(verdict(events, "events", 1), INVALID_RECORD, "a schema of the old topic")


def lose_schemas(first, second, third):
    """Node 3 has an index, and node 2 has to load one."""
    first.kill()
    settings = {"enable.idempotence": True, "batch.num.messages": 1, "log_level": 0}
    producer, errors = Producer(second.kafka_config() | settings), []
    sent = [framed(12, b"%d" % number) for number in range(20)]
    for value in sent:
        producer.produce("events", value, partition=1, on_delivery=lambda e, _: errors.append(e))
    events = connect(third)
    expect(verdict(events, "events", 12), 0, "a known schema")
    expect(verdict(events, "events", 13), NOT_ENOUGH_REPLICAS, "an unknown schema")
    second.await_log("WARN", "schema validation has not caught up")
    unchecked = "corelog_schema_unchecked_batches_total"
    eventually(lambda: metric(second, unchecked) > 0, True, "refused batches")

    def is_reported():
        return "schema validation has not" in third.attempt("cluster", "status").stdout

    eventually(is_reported, True, "the finding")
    first.start()
    expect((producer.flush(WAIT_S), errors), (0, [None] * len(sent)), "the deliveries")
    expect(values(second, "events", len(sent), 1), sent, "the order of the records")
    eventually(is_reported, False, "the finding")


def cut_off(first, second, third):
    """A leader of `_schemas` that hears from nobody may have been replaced. Ends the cluster."""
    delete_schemas(first)
    create_schemas(first, [[1, 2]])
    events = connect(first)
    register(events, "events-value", 14)
    eventually(lambda: verdict(events, "events", 14, 2), 0, "a schema at its leader")
    expect(verdict(events, "events", 15, 2), INVALID_RECORD, "an unknown schema")
    # In the other order, nodes 1 and 3 could still take node 2 out of the ISR. A leader that is
    # alone there has not been replaced.
    third.kill()
    second.kill()
    expect(verdict(events, "events", 15, 2), NOT_ENOUGH_REPLICAS, "an unknown schema, cut off")
    first.kill()


def test_with_the_registry(site):
    """A schema that one node has just registered passes on each of the others."""
    nodes = site.cluster
    create(nodes[0], "validated", {VALUES: "true"}, [[1, 2, 3], [2, 3, 1], [3, 1, 2]])
    producer = Producer(nodes[0].kafka_config() | {"linger.ms": 0})
    subject, fields = "/subjects/validated-value", []
    for node in nodes:
        fields.append({"name": f"f{node.id}", "type": "int", "default": 0})
        schema = json.dumps({"type": "record", "name": "Validated", "fields": fields})
        id = node.registry.post(f"{subject}/versions", {"schema": schema}).ok()["id"]
        guid = uuid.UUID(node.registry.get(f"{subject}/versions/latest").ok()["guid"])
        by_guid = {"value": b"x", "headers": {"__value_schema_id": b"\1" + guid.bytes}}
        records = [
            record | {"partition": index}
            for record in ({"value": framed(id)}, by_guid)
            for index in range(3)
        ]
        expect(deliver(producer, "validated", records), [None] * 6, f"schema id {id}")
    nodes[0].registry.delete(subject).ok()
    expect(deliver(producer, "validated", records), [None] * 6, "a soft-deleted subject")
    nodes[0].registry.delete(f"{subject}?permanent=true").ok()

    def codes():
        return [error and error.code() for error in deliver(producer, "validated", records[:3])]

    eventually(codes, [INVALID_RECORD] * 3, "a deleted subject")
