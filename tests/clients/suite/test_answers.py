"""Single requests in chosen versions, and what Apache Kafka 4.3.1 answers to them."""

import base64
import functools
import pathlib
import subprocess

from tests.clients.python.protocol import Record
from tests.clients.suite.answers import (
    ALTER_CONFIGS,
    CONSUMER_GROUP_HEARTBEAT,
    CREATE_TOPICS,
    DESCRIBE_CONFIGS,
    DESCRIBE_GROUPS,
    FETCH,
    FETCH_SESSION_ID_NOT_FOUND,
    FIND_COORDINATOR,
    GROUP_ID_NOT_FOUND,
    ILLEGAL_SASL_STATE,
    INCREMENTAL_ALTER_CONFIGS,
    INIT_PRODUCER_ID,
    INVALID_CONFIG,
    INVALID_REGULAR_EXPRESSION,
    INVALID_REQUEST,
    METADATA,
    SASL_HANDSHAKE,
    TOPIC,
    UNKNOWN_ID,
    UNKNOWN_TOPIC_ID,
    UNKNOWN_TOPIC_OR_PARTITION,
    ZERO_ID,
)
from tests.clients.suite.producers import Producer
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import noise

SET, APPEND, SUBTRACT = 0, 2, 3
GROUP_OPERATIONS, NOT_ASKED = 3400, -(2 ** 31)
ROOT = pathlib.Path(__file__).resolve().parents[3]
TABLE = ROOT / "engine/coordinator/src/group/pattern/table.tsv"


def test_patterns(tools):
    """The table that the engine's tests hold, against the library that Kafka compiles them with."""
    done = subprocess.run([*tools.java, "Patterns", TABLE], capture_output=True, encoding="utf-8")
    if done.returncode:
        raise AssertionError(f"{TABLE}: {done.stdout}{done.stderr}")


def test_metadata_by_id(asker, topic):
    known = asker.made(topic)
    for version in (10, 11, 12, 13):
        old = version < 12
        for wanted, codes, brokers in (
                ([(UNKNOWN_ID, None)], [INVALID_REQUEST if old else UNKNOWN_TOPIC_ID], not old),
                ([(known, None)], [INVALID_REQUEST if old else 0], not old),
                ([(known, topic)], [INVALID_REQUEST if old else 0], not old),
                ([(known, None), (known, None)], [INVALID_REQUEST] * 2 if old else [0], not old),
                # A topic by id: names do not count.
                ([(ZERO_ID, "other"), (known, None)], [INVALID_REQUEST] * 2 if old else [0],
                 not old),
                ([(ZERO_ID, topic), (ZERO_ID, topic)], [0], True),
                ([(ZERO_ID, "other")], [UNKNOWN_TOPIC_OR_PARTITION], True)):
            found = asker.ask(METADATA, version, AllowAutoTopicCreation=False, Topics=[
                {"TopicID": topic_id, "Topic": name} for topic_id, name in wanted])
            what = f"version {version}, {wanted}"
            expect([t["ErrorCode"] for t in found["Topics"]], codes, what)
            expect(bool(found["Brokers"]), brokers, f"brokers told, {what}")
        if old:
            # Newer versions make Kafka fail with an error of its own.
            found = asker.ask(METADATA, version, Topics=[{"TopicID": ZERO_ID, "Topic": None}])
            expect(found["Topics"][0]["ErrorCode"], INVALID_REQUEST, "neither id nor name")


def test_fetch_sizes(asker, topic):
    """One batch is larger than asked for, the first one, if it must be."""
    topic_id = asker.made(topic, 4)
    for partition in (1, 2, 3):
        for index in range(3):
            asker.helper.produce(topic, [Record(noise(index, 1_000), partition=partition)])
    for version in (4, 12, 16):
        for limits, max_bytes, complete in (
                ((10, 10, 10, 10), 1 << 20, (0, 1, 0, 0)),
                ((10, 10, 1_500, 10), 1 << 20, (0, 1, 1, 0)),
                ((10, 1_500, 1_500, 1_500), 1 << 20, (0, 1, 1, 1)),
                ((0, 0, 0, 0), 1 << 20, (0, 1, 0, 0)),
                ((1_500, 1_500, 1_500, 1_500), 0, (0, 1, 0, 0))):
            found = fetch(asker, version, topic, topic_id, limits, MaxBytes=max_bytes)
            # Kafka sends the beginning of a batch, too.
            batches = tuple(
                len(base64.b64decode(p["RecordBatches"] or "")) // 1_000 for p in partitions(found))
            expect(batches, complete, f"batches, version {version}, {limits}, {max_bytes}")


def test_fetch_sessions(asker, topic):
    topic_id = asker.made(topic)
    for version in (7, 12, 16):
        for session, epoch, code in (
                (0, -1, 0), (0, 0, 0), (77, -1, 0), (77, 0, 0), (-1, 0, 0),
                (0, 1, FETCH_SESSION_ID_NOT_FOUND), (77, 1, FETCH_SESSION_ID_NOT_FOUND),
                (77, -2, FETCH_SESSION_ID_NOT_FOUND)):
            found = fetch(
                asker, version, topic, topic_id, [10], SessionID=session, SessionEpoch=epoch)
            what = f"version {version}, session {session}, epoch {epoch}"
            expect(found["ErrorCode"], code, what)
            expect(len(partitions(found)), 0 if code else 1, f"partitions told, {what}")


def fetch(asker, version, topic, topic_id, limits, **fields):
    return asker.ask(FETCH, version, MaxWaitMillis=0, MinBytes=0, **fields, Topics=[{
        "Topic": topic, "TopicID": topic_id, "Partitions": [
            {"Partition": partition, "PartitionMaxBytes": limit}
            for partition, limit in enumerate(limits)]}])


def partitions(fetched):
    return [p for topic in fetched["Topics"] or [] for p in topic["Partitions"]]


def test_waiting_fetch(asker, topic):
    """Its maximum wait outlasts every timeout of the suite, so the broker has to wake it: by an
    append, or by the commit of a transaction."""
    asker.made(topic)

    def woken(offset, by):
        partition = {"Partition": 0, "FetchOffset": offset, "PartitionMaxBytes": 1 << 20}
        asker.wire.send("ask", key=FETCH, version=12, body={
            "MaxWaitMillis": 600_000, "MinBytes": 1, "IsolationLevel": 1,
            "Topics": [{"Topic": topic, "Partitions": [partition]}]})
        expect(asker.wire.answers_within(0.5), False, "answered with nothing to read")
        by()
        [found] = partitions(asker.wire.receive())
        expect((found["ErrorCode"], bool(found["RecordBatches"])), (0, True), "code and records")

    woken(0, lambda: asker.helper.produce(topic, [Record(b"plain", partition=0)]))
    producer = Producer(asker.helper, topic)
    producer.begin()
    producer.send(topic, [Record(b"open", partition=0)])
    woken(1, producer.end)
    producer.close()


def test_producer_ids(asker, topic):
    def initialised(**fields):
        answer = asker.ask(INIT_PRODUCER_ID, 4, TransactionTimeoutMillis=60_000, **fields)
        return answer["ErrorCode"]

    eventually(initialised, 0, "a producer id")
    for producer, epoch, code in (
            (-1, -1, 0), (5, 5, 0), (5, -1, INVALID_REQUEST), (-1, 5, INVALID_REQUEST),
            (-2, -1, INVALID_REQUEST)):
        found = initialised(ProducerID=producer, ProducerEpoch=epoch)
        expect(found, code, f"producer {producer}, epoch {epoch}")
    expect(initialised(TransactionalID=""), INVALID_REQUEST, "an empty transactional id")


def test_groups_that_are_not_there(asker, topic):
    for group in ("", topic):
        def described(version, include, group=group):
            found = asker.ask(DESCRIBE_GROUPS, version, Groups=[group],
                              IncludeAuthorizedOperations=include)["Groups"][0]
            return found["ErrorCode"], found["State"], found["AuthorizedOperations"]

        asker.ask(FIND_COORDINATOR, 4, CoordinatorKeys=[group])
        eventually(lambda: described(5, False), (0, "Dead", NOT_ASKED), f"group {group!r}")
        expect(described(5, True), (0, "Dead", GROUP_OPERATIONS), f"group {group!r}")
        expect(described(6, True)[::2], (GROUP_ID_NOT_FOUND, NOT_ASKED), f"group {group!r}")


def test_lists_in_configs(asker, topic):
    """What is set, the change, the code, and what is set then."""
    asker.made(topic)
    for before, operation, value, code, after in (
            ("delete", APPEND, "", INVALID_CONFIG, "delete"),
            ("delete", APPEND, ",", 0, "delete"),
            ("delete", APPEND, "compact,", 0, "delete,compact"),
            ("delete", APPEND, "compact,,delete", INVALID_CONFIG, "delete"),
            ("delete", APPEND, "none", INVALID_CONFIG, "delete"),
            ("delete", APPEND, None, INVALID_REQUEST, "delete"),
            ("compact", APPEND, " compact", 0, "compact"),
            ("compact", SUBTRACT, " compact", 0, "compact"),
            ("compact", SUBTRACT, "", 0, "compact"),
            ("compact", SUBTRACT, "compact,delete", 0, ""),
            ("compact", SET, "delete,delete", 0, "delete"),
            ("compact", SET, " delete, compact", 0, "delete,compact"),
            ("compact", SET, "", 0, ""),
            ("compact", SET, "delete,", INVALID_CONFIG, "compact")):
        expect(alter(asker, topic, SET, before), 0, "the beginning")
        what = f"{before}, {operation} {value!r}"
        expect(alter(asker, topic, operation, value), code, what)
        eventually(lambda: policy(asker, topic), after, what)
    for value, code in (
            ("delete,delete", 0), ("delete, compact", 0), ("", 0), ("delete,", INVALID_CONFIG),
            ("compact,,delete", INVALID_CONFIG), (",", INVALID_CONFIG)):
        new = {"Topic": f"{topic}-new", "NumPartitions": 1, "ReplicationFactor": 1,
               "Configs": [{"Name": "cleanup.policy", "Value": value}]}
        found = asker.ask(CREATE_TOPICS, 7, ValidateOnly=True, Topics=[new])
        expect(found["Topics"][0]["ErrorCode"], code, f"a new topic with {value!r}")
        resource = {"ResourceType": TOPIC, "ResourceName": topic,
                    "Configs": [{"Name": "cleanup.policy", "Value": value}]}
        found = asker.ask(ALTER_CONFIGS, 2, ValidateOnly=True, Resources=[resource])
        expect(found["Resources"][0]["ErrorCode"], code, f"all configs replaced, {value!r}")


def alter(asker, topic, operation, value):
    resource = {"ResourceType": TOPIC, "ResourceName": topic,
                "Configs": [{"Name": "cleanup.policy", "Op": operation, "Value": value}]}
    found = asker.ask(INCREMENTAL_ALTER_CONFIGS, 1, Resources=[resource])
    return found["Resources"][0]["ErrorCode"]


def policy(asker, topic):
    resource = {"ResourceType": TOPIC, "ResourceName": topic, "ConfigNames": ["cleanup.policy"]}
    found = asker.ask(DESCRIBE_CONFIGS, 4, Resources=[resource])
    return found["Resources"][0]["Configs"][0]["Value"]


def test_sasl_without_sasl(asker, topic):
    for version in (0, 1):
        for mechanism in ("PLAIN", "none", ""):
            found = asker.ask(SASL_HANDSHAKE, version, Mechanism=mechanism)
            expect((found["ErrorCode"], found["SupportedMechanisms"] or []),
                   (ILLEGAL_SASL_STATE, []), f"version {version}, {mechanism!r}")


def test_patterns_that_are_refused(asker, topic):
    """The same table, against the broker."""
    def joined(group, pattern):
        return asker.ask(CONSUMER_GROUP_HEARTBEAT, 1, Group=group, MemberID="m", MemberEpoch=0,
                         RebalanceTimeoutMillis=5_000, SubscribedTopicRegex=pattern,
                         Topics=[])["ErrorCode"]

    asker.ask(FIND_COORDINATOR, 4, CoordinatorKeys=[topic])
    eventually(lambda: joined(topic, "a"), 0, "the coordinator")
    for row, line in enumerate(TABLE.read_text().splitlines()[1:]):
        pattern, matched = line.split("\t")
        code = INVALID_REGULAR_EXPRESSION if matched == "!" else 0
        # The coordinator of the next group may not be there yet.
        join = functools.partial(joined, f"{topic}-{row}", pattern)
        eventually(join, code, f"pattern {pattern}")
