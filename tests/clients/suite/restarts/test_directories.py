"""A broker with two data directories, between which Kafka's tools move partitions."""

import concurrent.futures
import json
import tempfile

import pytest

from tests.clients.suite.answers import UNKNOWN_TOPIC_OR_PARTITION
from tests.clients.suite.members import Group, span
from tests.clients.python.protocol import Record
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import make
from tests.clients.suite.tools import REASSIGN, contains

LOG_DIRS = "org.apache.kafka.tools.LogDirsCommand"
ALTER_REPLICA_LOG_DIRS, LOG_DIR_NOT_FOUND = 34, 57
BROKER, PARTITIONS, RECORDS, MOVE_S = 1, 4, 20, 60
OFFSETS = "__consumer_offsets"


@pytest.fixture(scope="module")
def paths(tmp_path_factory):
    directory = tmp_path_factory.mktemp("directories")
    return [str(directory / "logs"), str(directory / "more")]


@pytest.fixture(scope="module")
def settings(paths):
    return {"offsets.topic.num.partitions": PARTITIONS, "log.dirs": ",".join(paths)}


def test_answers(asker, paths, topic):
    asker.made(topic)
    for version in (1, 2):
        for path, name, partitions, wanted in (
                (paths[0], topic, [0, 0], 0),
                (paths[0], topic, [1], UNKNOWN_TOPIC_OR_PARTITION),
                (paths[0], f"{topic}-not", [0], UNKNOWN_TOPIC_OR_PARTITION),
                ("/nowhere", topic, [0], LOG_DIR_NOT_FOUND),
                ("", f"{topic}-not", [0], LOG_DIR_NOT_FOUND)):
            [found] = asker.ask(ALTER_REPLICA_LOG_DIRS, version, Dirs=[
                {"Dir": path, "Topics": [{"Topic": name, "Partitions": partitions}]}])["Topics"]
            expect([one["ErrorCode"] for one in found["Partitions"]], [wanted],
                   f"{name} {partitions} to {path}")


def test_reassign(tools, clients, paths, topic):
    """A topic and the offsets of its group move there and back, while both are written."""
    make(clients["helper"], topic, PARTITIONS)
    records = [Record(bytes(1_000), partition=partition)
               for partition in range(PARTITIONS) for _ in range(RECORDS)]
    with Group(topic, "classic") as group, concurrent.futures.ThreadPoolExecutor() as pool:
        def step(start):
            clients["librdkafka"].produce(topic, records, idempotent=True)
            group.read(span(topic, PARTITIONS, start, start + RECORDS))
            group.commit()
            return start + RECORDS

        member = group.open(clients["java"], [topic])
        end = step(0)
        moving = pool.submit(there_and_back, tools, paths, [topic, OFFSETS])
        while not moving.done():
            end = step(end)
        moving.result()
        group.close(member)
        group.open(clients["java"], [topic])
        step(end)


def there_and_back(tools, paths, topics):
    moved = [(topic, partition) for topic in topics for partition in range(PARTITIONS)]
    names = sorted(f"{topic}-{partition}" for topic, partition in moved)
    for to, other in (paths[::-1], paths):
        with tempfile.NamedTemporaryFile("w", suffix=".json") as plan:
            json.dump({"version": 1, "partitions": [
                {"topic": topic, "partition": partition, "replicas": [BROKER], "log_dirs": [to]}
                for topic, partition in moved]}, plan)
            plan.flush()
            file = ("--reassignment-json-file", plan.name)
            contains(tools.run(REASSIGN, "--execute", *file), f"moving log directory to {to}")
            eventually(lambda: logs(tools, topics), {to: names, other: []}, "logs", MOVE_S)
            contains(tools.run(REASSIGN, "--verify", *file),
                     *(f"replica {name}-{BROKER} completed successfully" for name in names))


def logs(tools, topics):
    """{directory: its partitions} as kafka-log-dirs shows it; one that moves is in two."""
    found = tools.run(LOG_DIRS, "--describe", "--topic-list", ",".join(topics))
    [broker] = json.loads(found.splitlines()[-1])["brokers"]
    return {one["logDir"]: one["error"] or sorted(log["partition"] for log in one["partitions"])
            for one in broker["logDirs"]}
