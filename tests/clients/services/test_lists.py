"""The lists that the console shows: `topic list --details`, `group list --lag`, and others."""

import contextlib
import json
import time

from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic

from tests.clients.suite.report import eventually, expect

HOUR_S = 3600
QUIET = {"log_level": 0}


def ask(node, *arguments, user="admin"):
    return json.loads(node.cli(*arguments, "-o", "json", user=user))


def by_name(rows, key="name"):
    return {row[key]: row for row in rows}


def topics(node, user="admin"):
    found = ask(node, "topic", "list", "--details", user=user)
    return by_name(found["topics"]), found["gaps"]


def groups(node, *flags, user="admin"):
    found = ask(node, "group", "list", "--lag", *flags, user=user)
    return by_name(found["groups"]), found["gaps"]


def fields(row, *names):
    return [row[name] for name in names]


def create(node, topic, partitions, *flags):
    node.cli("topic", "create", topic, "--partitions", str(partitions), *flags)


def write(producer, topic, partition, hours_ago, size=10):
    """One batch for each age."""
    for hours in hours_ago:
        at = int((time.time() - hours * HOUR_S) * 1000)
        producer.produce(topic, b"x" * size, partition=partition, timestamp=at)
        expect(producer.flush(60), 0, "unsent records")


def commit(node, group, topic, *offsets):
    for partition, offset in enumerate(offsets):
        place = ("--topic", topic, "--partition", str(partition))
        node.cli("group", "reset", group, *place, "--to", str(offset))


def commit_all(admin, places):
    """Makes many groups. Each place is a group, a topic, and an offset in partition 0."""
    pending = []
    for group, topic, offset in places:
        offsets = ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, offset)])
        pending += admin.alter_consumer_group_offsets([offsets]).values()
    for future in pending:
        expect(future.result(60).topic_partitions[0].error, None, "the error of a commit")


def lag_of(row):
    """In records, and in whole hours."""
    seconds = row["lag_seconds"]
    return row["lag"], None if seconds is None else seconds // HOUR_S


def opened(node, id, topic, partition, timeout_ms=600_000):
    """A producer with an open transaction, whose record is an hour old."""
    own = {"transactional.id": id, "transaction.timeout.ms": timeout_ms}
    producer = Producer(node.kafka_config() | QUIET | own)
    producer.init_transactions(60)
    producer.begin_transaction()
    write(producer, topic, partition, [1])
    return producer


def test_topic_details_agree_with_describe(site):
    node, topic = site.cluster[0], "lists-details"
    create(node, topic, 3)
    producer = Producer(node.kafka_config())
    for partition, count in enumerate([5, 2, 0]):
        write(producer, topic, partition, [0] * count, size=1000)
    trim = ("topic", "delete-records", topic, "--partition", "0", "--before", "2")
    preview = ask(node, *trim, "--dry-run")["partitions"]
    expect(preview, [{"partition": 0, "earliest": 2, "deleted": 2, "kept": 3}], "the preview")
    expect(topics(node)[0][topic]["records"], 7, "the records after a preview")
    node.cli(*trim)
    rows, gaps = topics(node)
    row, described = rows[topic], ask(node, "topic", "describe", topic)
    health = fields(row, "records", "under_replicated_partitions", "offline_partitions")
    expect((health, gaps), ([5, 0, 0], []), "records, health and gaps")
    assert 5000 < row["bytes"] < row["disk_bytes"] <= 3 * row["bytes"], row
    expect(described["bytes"], row["bytes"], "the size in `describe`")

    def has_rate():
        write(producer, topic, 2, [0])
        return topics(node)[0][topic]["bytes_in_per_second"] > 0

    eventually(has_rate, True, "a rate")
    plain = by_name(ask(node, "topic", "list")["topics"])[topic]
    usage = ["last_write_ms", "last_read_ms", "is_use_partial", "watched_ms", "idle_ms"]
    expect(list(plain), ["name", "id", "partitions", "replication_factor", "internal", *usage],
           "fields")


def test_lag_agrees_with_describe(site):
    node, one, large = site.cluster[0], "lists-lag", "lists-lag-large"
    create(node, one, 2)
    create(node, large, 6)
    producer = Producer(node.kafka_config())
    write(producer, one, 0, [5, 4, 3])
    write(producer, one, 1, [9, 2])
    for partition in range(6):
        write(producer, large, partition, [10 + partition, 7], size=200_000)
    cases = [
        ("lists-start", one, [0, 0], (5, 9)),
        ("lists-middle", one, [2, 1], (2, 3)),
        ("lists-end", one, [3, 2], (0, 0)),
        ("lists-large", large, [0] * 6, (12, 15)),
    ]
    for group, topic, offsets, _ in cases:
        commit(node, group, topic, *offsets)
    rows, gaps = groups(node)
    expect(gaps, [], "the gaps")
    for group, topic, _, lag in cases:
        expect((lag_of(rows[group]), rows[group]["topics"]), (lag, [topic]), group)
        parts = [lag_of(row) for row in ask(node, "group", "describe", group)["partitions"]]
        expect((sum(it[0] for it in parts), max(it[1] for it in parts)), lag, f"describe {group}")
    commit(node, "lists-end", large, 1)
    rows, _ = groups(node, "--topic", large)
    found = {name: lag_of(row) for name, row in rows.items()}
    expect(found, {"lists-end": (1, 7), "lists-large": (12, 15)}, "the readers of one topic")


def test_members_of_both_protocols_count(site):
    node, topic = site.cluster[0], "lists-members"
    create(node, topic, 1)
    for protocol in ("classic", "consumer"):
        group = f"lists-{protocol}"
        own = {"group.id": group, "group.protocol": protocol}
        with contextlib.closing(Consumer(node.kafka_config() | QUIET | own)) as consumer:
            consumer.subscribe([topic])

            def listed(consumer=consumer, group=group):
                consumer.poll(0.1)
                row = groups(node, "--topic", topic)[0].get(group)
                return row and fields(row, "type", "members", "lag")

            eventually(listed, [protocol, 1, None], group)


def test_requests_do_not_grow_with_the_list(site):
    node, count = site.node("lists-many"), 300
    names = [f"many-{number}" for number in range(count)]
    admin = AdminClient(node.kafka_config() | QUIET)
    for created in admin.create_topics([NewTopic(name, 1) for name in names]).values():
        created.result(60)
    producer = Producer(node.kafka_config() | QUIET | {"linger.ms": 0})
    for name in names:
        producer.produce(name, b"x")
    expect(producer.flush(60), 0, "unsent records")
    # The first commit waits for the coordinator.
    commit(node, names[0], names[0], 0)
    commit_all(admin, [(name, name, 0) for name in names])
    for listing, key in ((topics, "records"), (groups, "lag")):
        before = node.metric("corelog_request_duration_seconds_count")
        rows, gaps = listing(node)
        requests = node.metric("corelog_request_duration_seconds_count") - before
        expect(([rows[name][key] for name in names], gaps), ([1] * count, []), key)
        assert 0 < requests < 40, f"{requests} requests for the {key} of {count}"
    assert all(row["lag_seconds"] is not None for row in rows.values()), rows

    # Each group is in another large batch of one partition, which takes a fetch of its own.
    create(node, "long", 1)
    write(producer, "long", 0, [1] * count, size=20_000)
    commit_all(admin, [(name, "long", offset) for offset, name in enumerate(names)])
    rows, gaps = groups(node, "--topic", "long")
    expected = [(count - offset, 1 if offset < 256 else None) for offset in range(count)]
    expect([lag_of(rows[name]) for name in names], expected, "the lags at the limit")
    assert len(gaps) == 1 and "256 fetches" in gaps[0], gaps


def test_missing_rights_leave_gaps(site):
    node = site.node("lists-rights", is_secured=True)
    producer = Producer(node.kafka_config() | QUIET)
    for name in ("seen", "hidden"):
        create(node, name, 1)
        write(producer, name, 0, [2])
        commit(node, name, name, 0)
    commit(node, "seen", "hidden", 0)
    node.allow("alice", "--operation", "describe", "--topic", "seen", "--group", "seen")
    rows, gaps = topics(node, user="alice")
    figures = ("records", "bytes", "bytes_in_per_second")
    found = {name: fields(row, *figures) for name, row in rows.items()}
    expect(found, {"seen": [1, None, None]}, "the topics")
    assert len(gaps) == 1 and "CLUSTER_AUTHORIZATION_FAILED" in gaps[0], gaps
    assert gaps[0] in node.cli("topic", "list", "--details", user="alice")
    rows, gaps = groups(node, user="alice")
    found = {name: fields(row, "topics", "lag", "lag_seconds") for name, row in rows.items()}
    expect(found, {"seen": [["seen"], 1, None]}, "the groups")
    assert len(gaps) == 1 and "TOPIC_AUTHORIZATION_FAILED" in gaps[0], gaps
    expect(node.attempt("topic", "describe", "seen", user="alice").returncode, 1, "with configs")
    described = ask(node, "topic", "describe", "seen", "--no-configs", user="alice")
    expect(described["partitions"][0]["latest"], 1, "the end, without configs")
    expect((topics(node, user="nobody")[0], groups(node, user="nobody")[0]), ({}, {}), "nobody's")

    # To a user who may not describe its id, a transaction has no coordinator.
    node.allow("alice", "--operation", "read", "--topic", "seen")
    transaction = opened(node, "secret", "seen", 0)
    for user, flags, expected in [
        ("admin", (), []),
        ("alice", (), [["seen", 0, 1]]),
        ("alice", ("--longer-than", "2h"), []),
    ]:
        found = ask(node, "transaction", "find-hanging", *flags, user=user)["transactions"]
        expect([fields(it, "topic", "partition", "start_offset") for it in found], expected, user)
    transaction.abort_transaction(60)


def test_a_config_has_its_default(site):
    node = site.node("lists-configs", {"log.retention.hours": 2})
    create(node, "t", 1, "--config", "retention.ms=1d", "--config", "write.delay.ms=5")
    keys = ("retention.ms", "write.delay.ms", "segment.bytes")
    before = by_name(ask(node, "config", "get", "topic", "t", *keys, "--details")["configs"])
    found = fields(before["retention.ms"], "value", "default", "default_source", "unit")
    expect(found, ["86400000", "7200000", "broker, static", "milliseconds"], "retention.ms")
    node.cli("topic", "alter", "t", *(f"--unset={key}" for key in keys))
    for config in ask(node, "config", "get", "topic", "t", *keys)["configs"]:
        expect(config["value"], before[config["name"]]["default"], config["name"])


def test_a_node_that_is_down_leaves_gaps(site):
    nodes = site.new_cluster("lists-down", {"transaction.state.log.num.partitions": 3})
    node = nodes[0]
    create(node, "copied", 3)
    create(node, "single", 3, "--replication-factor", "1", "--config", "min.insync.replicas=1")
    producer = Producer(node.kafka_config() | QUIET)
    for topic in ("copied", "single"):
        for partition in range(3):
            write(producer, topic, partition, [1])
        commit(node, topic, topic, 0, 0, 0)
    partitions = ask(node, "topic", "describe", "single")["partitions"]
    [lost] = [row["partition"] for row in partitions if row["leader"] == 3]
    stuck = opened(node, "stuck", "single", lost, timeout_ms=5000)
    timely = opened(node, "timely", "copied", 0)
    nodes[2].kill()
    # Before the node is fenced, metadata name it as a leader.
    expect(topics(node)[0]["single"]["records"], None, "the records with a silent leader")
    assert groups(node)[1], "no gap"

    def health():
        names = ("records", "under_replicated_partitions", "offline_partitions")
        return [fields(topics(node)[0][topic], *names) for topic in ("copied", "single")]

    def lags():
        rows, _ = groups(node)
        return {name: fields(row, "lag", "unknown_partitions") for name, row in rows.items()}

    def overdue():
        rows = ask(node, "transaction", "list", "--details")["transactions"]
        return {row["id"]: row["overdue"] for row in rows}

    eventually(health, [[4, 3, 0], [None, 0, 1]], "the health")
    eventually(lags, {"copied": [4, 0], "single": [2, 1]}, "the lags")
    eventually(overdue, {"stuck": True, "timely": False}, "the overdue transactions")
    with contextlib.suppress(KafkaException):
        timely.abort_transaction(10)
    stuck.purge()


def test_a_list_says_that_it_lacks_a_coordinator(site):
    settings = {"offsets.topic.replication.factor": 1, "min.insync.replicas": 1}
    nodes = site.new_cluster("lists-lone", settings, is_secured=False)
    create(nodes[0], "t", 1)
    commit(nodes[0], "g", "t", 0)
    expect(nodes[0].attempt("group", "list").stderr, "", "the warnings")
    nodes[2].kill()

    def is_warned():
        return "groups may be missing" in nodes[0].attempt("group", "list").stderr

    eventually(is_warned, True, "a warning")
