"""Kafka's command line tools for topics, configs and records."""

import functools
import json
import pathlib
import re
import tempfile
import time

from tests.clients.python.protocol import Record, Unsupported
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import START_MS, make
from tests.clients.suite.tools import (
    API_VERSIONS,
    CONFIGS,
    CONSOLE_CONSUMER,
    CONSOLE_PRODUCER,
    DELETE_RECORDS,
    DUMP_LOG,
    GET_OFFSETS,
    TOPICS,
    contains,
    refusal,
)


def ten_records(helper, topic):
    """Ten records, the newest in the middle."""
    make(helper, topic)
    helper.produce(topic, [
        Record(b"value-%d" % i, b"key-%d" % i, 0, [("h", b"x")], START_MS + 1_000 * (i * 7 % 10))
        for i in range(10)])


def test_kafka_topics(tools, helper, topic):
    tools.run(TOPICS, "--create", "--topic", topic, "--partitions", "3", "--config",
              "retention.ms=12345678")
    found = tools.run(TOPICS, "--describe", "--topic", topic)
    contains(found, "PartitionCount: 3", f"ReplicationFactor: {helper.replication}",
             "retention.ms=12345678", "Partition: 2")
    if topic not in tools.run(TOPICS, "--list").split():
        raise AssertionError("the topic is not listed")
    tools.run(TOPICS, "--delete", "--topic", topic)
    eventually(lambda: helper.partitions(topic), 0, "partitions after delete")


def test_kafka_topics_errors(tools, helper, topic):
    make(helper, topic)
    for arguments, wanted in (
            (("--create", "--topic", topic), "already exists"),
            (("--delete", "--topic", f"{topic}-3"), "does not exist")):
        contains(refusal(tools.run, TOPICS, *arguments), wanted)


def test_kafka_configs(tools, helper, topic):
    helper.create(topic, 1, retention_ms="12345678")
    found = tools.run(CONFIGS, "--describe", "--all", "--entity-type", "topics", "--entity-name",
                      topic)
    contains(found, "retention.ms=12345678", "cleanup.policy=delete", "segment.bytes=")


def test_kafka_configs_alters_topics(tools, helper, topic):
    make(helper, topic)
    change = altering(tools, "topics", topic)
    contains(change("--add-config", "cleanup.policy=[compact,delete],retention.ms=12345678"),
             f"Completed updating config for topic {topic}")
    await_described(tools, "topics", topic, {
        "cleanup.policy": "compact,delete", "retention.ms": "12345678"})
    change("--delete-config", "cleanup.policy,no.such.config")  # the second is no error in Kafka
    await_described(tools, "topics", topic, {"retention.ms": "12345678"})
    for refused in ("retention.ms=soon", "no.such.config=1"):
        contains(refusal(change, "--add-config", refused), "InvalidConfigurationException")
    contains(refusal(altering(tools, "topics", f"{topic}-missing"), "--add-config",
                     "retention.ms=1"), "UnknownTopicOrPartitionException")


def test_kafka_configs_alters_groups(tools, helper, name):
    group = name
    change = altering(tools, "groups", group)
    change("--add-config", "consumer.heartbeat.interval.ms=7000,consumer.session.timeout.ms=50000")
    await_described(tools, "groups", group, {
        "consumer.heartbeat.interval.ms": "7000", "consumer.session.timeout.ms": "50000"})
    contains(tools.run(CONFIGS, "--describe", "--entity-type", "groups"), f"group {group} are:")
    contains(refusal(change, "--add-config", "consumer.session.timeout.ms=1"),
             "InvalidConfigurationException")
    change("--delete-config", "consumer.heartbeat.interval.ms,consumer.session.timeout.ms")
    await_described(tools, "groups", group, {})


def altering(tools, kind, name):
    return functools.partial(
        tools.run, CONFIGS, "--alter", "--entity-type", kind, "--entity-name", name)


def await_described(tools, kind, name, wanted):
    """Waits until these are the configs of its own that kafka-configs shows."""
    def found():
        output = tools.run(CONFIGS, "--describe", "--entity-type", kind, "--entity-name", name)
        return dict(re.findall(r"^  (\S+?)=(\S*) sensitive=false", output, re.MULTILINE))

    eventually(found, wanted, "configs that kafka-configs shows")


def test_kafka_topics_alters(tools, helper, topic):
    make(helper, topic, 2)
    grow = functools.partial(tools.run, TOPICS, "--alter", "--topic", topic, "--partitions")
    grow("5")
    contains(tools.run(TOPICS, "--describe", "--topic", topic), "PartitionCount: 5")
    for partitions in ("5", "2"):
        contains(refusal(grow, partitions), "InvalidPartitionsException")
    eventually(lambda: helper.led("ends", topic=topic), [0] * 5, "ends after the growth")


def test_kafka_broker_api_versions_and_configs(tools, helper, topic):
    found = tools.run(API_VERSIONS)
    for api in ("Produce(0)", "Fetch(1)", "ListOffsets(2)", "Metadata(3)", "ApiVersions(18)",
                "CreateTopics(19)", "DeleteTopics(20)", "InitProducerId(22)"):
        if not re.search(re.escape(api) + r": .*\[usable: \d+\]", found):
            raise AssertionError(f"{api} is not usable: {found}")
    broker = re.search(r"\(id: (\d+)", found)[1]
    configs = tools.run(CONFIGS, "--describe", "--all", "--entity-type", "brokers", "--entity-name",
                        broker)
    contains(configs, "auto.create.topics.enable=", "num.partitions=")


def test_kafka_get_offsets(tools, helper, topic):
    ten_records(helper, topic)
    for time_, wanted in (("-1", 10), ("-3", 7)):
        found = tools.run(GET_OFFSETS, "--topic", topic, "--time", time_)
        expect(found.split(), [f"{topic}:0:{wanted}"], f"kafka-get-offsets --time {time_}")


def test_kafka_delete_records(tools, helper, topic):
    ten_records(helper, topic)
    partitions = [{"topic": topic, "partition": 0, "offset": 4}]
    with tempfile.NamedTemporaryFile("w", suffix=".json") as wanted:
        json.dump({"partitions": partitions, "version": 1}, wanted)
        wanted.flush()
        contains(tools.run(DELETE_RECORDS, "--offset-json-file", wanted.name),
                 f"partition: {topic}-0\tlow_watermark: 4")
    expect(helper.offset(topic, "earliest"), 4, "the earliest offset")


def test_console_producer(tools, helper, topic):
    make(helper, topic)
    tools.run(CONSOLE_PRODUCER, "--topic", topic, "--compression-codec", "zstd",
              "--reader-property", "parse.key=true", "--reader-property", "parse.headers=true",
              input="h:x\tk1\tv1\nh:y\tk2\tžluť 水\n")
    found = helper.consume(topic, 0, 2)
    expect([(r.headers, r.key, r.value.decode()) for r in found],
           [([("h", b"x")], b"k1", "v1"), ([("h", b"y")], b"k2", "žluť 水")], "records")


def test_console_consumer(tools, helper, topic):
    ten_records(helper, topic)
    shown = ["--formatter-property", "print.key=true", "--formatter-property", "print.offset=true",
             "--formatter-property", "print.headers=true"]
    lines = [f"Offset:{i}\th:x\tkey-{i}\tvalue-{i}" for i in range(10)]
    for offset, wanted in (("earliest", lines), ("4", lines[4:])):
        found = tools.run(
            CONSOLE_CONSUMER, "--topic", topic, "--partition", "0", "--offset", offset,
            "--max-messages", str(len(wanted)), "--timeout-ms", "20000", *shown)
        expect(found.splitlines(), wanted, f"output from {offset}")


def test_kafka_dump_log(tools, helper, topic):
    if tools.log_dir is None:
        raise Unsupported("no --log-dir was given")
    helper.create(topic, segment_bytes=str(1 << 20))
    values = [f"marker-{topic}-{i}" for i in range(10)]
    helper.produce(topic, [Record(value.encode(), partition=0) for value in values])
    # Only sealed segments surely have their exact length: fill this one and start the next.
    filler = [Record(bytes(100_000), partition=0) for _ in range(12)]
    helper.produce(topic, filler)
    segment = sealed(segment_with(tools.log_dir, values[0].encode()))
    found = tools.run_offline(
        DUMP_LOG, "--deep-iteration", "--print-data-log", "--files", str(segment))
    contains(found, *(f"payload: {value}" for value in values))


def sealed(segment, wait_s=20):
    """Waits until the next segment exists, and this one ends with its last batch."""
    deadline = time.monotonic() + wait_s
    while time.monotonic() < deadline:
        data, end = segment.read_bytes(), 0
        while length := int.from_bytes(data[end + 8:end + 12], "big"):
            end += 12 + length
        if end == len(data) and len(list(segment.parent.glob("*.log"))) > 1:
            return segment
        time.sleep(0.5)
    raise AssertionError(f"no segment follows {segment}")


def segment_with(log_dir, marker, wait_s=20):
    """The segment file that holds a record; a broker may write it a while after acknowledging."""
    deadline = time.monotonic() + wait_s
    while time.monotonic() < deadline:
        for path in pathlib.Path(log_dir).rglob("*.log"):
            if marker in path.read_bytes():
                return path
        time.sleep(0.5)
    raise AssertionError(f"no *.log file below {log_dir} holds the record")
