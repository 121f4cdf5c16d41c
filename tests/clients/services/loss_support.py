"""Nodes whose logs a test damages, and the remedy that `cluster status` gives."""

import contextlib
import functools
import re
import struct

from tests.clients.services.test_queues import ask, fill, work
from tests.clients.suite.report import eventually, expect, side_by_side

SETTINGS = {
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "log.scrub.period.ms": 0,
    "log.cleaner.backoff.ms": 100,
    "rest.listener": None,
    "console.listener": None,
}


@contextlib.contextmanager
def own_node(site, name):
    node = site.node(f"loss-{name}", SETTINGS)
    try:
        yield node
    finally:
        node.kill()


def each_on_a_node(site, rows):
    """Runs each function of a dict on a node of that name, and reports all that fail."""
    failures = []

    def run(name, body):
        try:
            with own_node(site, name) as node:
                body(node)
        except Exception as error:
            failures.append(f"{name}: {error}")

    side_by_side([functools.partial(run, *row) for row in rows.items()], at_once=4)
    assert not failures, "; ".join(failures)


def directory(node, topic):
    """That of the topic's first partition."""
    return node.data / "topics" / ask(node, "topic", "describe", topic)["id"] / "0"


def damage(partition, chosen):
    """Flips a bit in a slice of the batches of a log's first segment."""
    segment = min(partition.glob("*.log"))
    with segment.open("r+b") as file:
        data, ends = file.read(1 << 20), [0]
        while data[ends[-1] + 16:][:1] == b"\2":
            ends.append(ends[-1] + 12 + struct.unpack_from(">i", data, ends[-1] + 8)[0])
        assert ends[1:][chosen], f"{segment} has only {len(ends) - 1} batches"
        for end in ends[1:][chosen]:
            file.seek(end - 2)
            file.write(bytes([data[end - 2] ^ 1]))


def follow_remedy(node, topic):
    """Runs the command that `cluster status` names, and returns its output."""
    expect(node.attempt("cluster", "verify", topic).returncode, 10, "the exit code of verify")
    status = node.attempt("cluster", "status")
    text = " ".join(status.stdout.split())
    remedy = re.search(rf"`corelog (topic skip-damage {topic} .*?)`", text)
    assert status.returncode and remedy, text
    output = node.cli(*remedy[1].split())
    eventually(lambda: node.attempt("cluster", "status").returncode, 0, "the exit code of status")
    return output


def take(node, name, count):
    """The jobs that one worker accepts."""
    return work(node, name, "-n", str(count), "--idle", "40s")


def add_jobs(node, name, prefix, count):
    jobs = [f"{prefix}-{number}" for number in range(count)]
    fill(node, name, jobs)
    return jobs


def pass_jobs(node, name, prefix, count=3):
    """New jobs, and no others, are delivered."""
    jobs = add_jobs(node, name, prefix, count)
    expect(take(node, name, count), jobs, "the delivered jobs")
