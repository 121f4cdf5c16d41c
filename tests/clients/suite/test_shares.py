"""What every client with share groups must be able to do, and Kafka's tools for such groups."""

import contextlib
import dataclasses
import functools
import time
from typing import NamedTuple

import pytest

from tests.clients.python.protocol import Record, Unsupported
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import make
from tests.clients.suite.tools import contains, table

CLIENTS = ("librdkafka", "java", "franz-go")
SHARE_GROUPS = "org.apache.kafka.tools.consumer.group.ShareGroupCommand"
CONSOLE_SHARE_CONSUMER = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
SHARE_PERFORMANCE = "org.apache.kafka.tools.ShareConsumerPerformance"
GROUPS = "org.apache.kafka.tools.GroupsCommand"
POLL_MS, PATIENCE_S = 200, 60
LOCK_MS = 15_000  # the least that Apache Kafka allows by default

each_client = pytest.mark.parametrize("client", CLIENTS, indirect=True)
one_client = pytest.mark.parametrize("client", ["librdkafka"], indirect=True)


class Delivery(NamedTuple):
    partition: int
    offset: int
    count: int
    key: str


@dataclasses.dataclass
class Worker:
    peer: object
    id: str

    def poll(self):
        return [Delivery(*one) for one in self.peer.call("share_poll", id=self.id, ms=POLL_MS)]

    def receive(self):
        """The records of the first poll that has any."""
        deadline = time.monotonic() + PATIENCE_S
        while not (found := self.poll()):
            assert time.monotonic() < deadline, f"{self.id} gets no record"
        return found

    def acknowledge(self, deliveries, types):
        confirmed = self.peer.call("share_acknowledge", id=self.id, types=types)
        expect(set(confirmed), {one.partition for one in deliveries}, "confirmed partitions")

    def work(self, count, judge=lambda _: "accept"):
        """Acknowledges until it has had `count` deliveries, and returns them sorted."""
        found = []
        while len(found) < count:
            deliveries = self.receive()
            self.acknowledge(deliveries, [judge(one) for one in deliveries] if judge else [])
            found += deliveries
        return sorted(found)

    def close(self):
        self.peer.call("share_close", id=self.id)


class Queue:
    """A topic and a share group of one name. Each record has its offset as its key."""

    def __init__(self, client, helper, name, cleanup):
        self.client, self.helper, self.name, self.cleanup = client, helper, name, cleanup
        self.ends, self.workers = [], []

    def create(self, partitions=1, **configs):
        make(self.helper, self.name, partitions)
        self.ends = [0] * partitions
        self.configure(**{"share_auto_offset_reset": "earliest"} | configs)

    def configure(self, **configs):
        self.helper.alter(self.name, "group", **{key: str(it) for key, it in configs.items()})
        last, value = list(configs.items())[-1]
        eventually(lambda: self.helper.call("group_configs", group=self.name)[
            last.replace("_", ".")][0], str(value), "config of the group")

    def fill(self, count):
        """Appends to each partition, and returns the first deliveries of these records."""
        new = [Delivery(partition, offset, 1, str(offset))
               for partition, end in enumerate(self.ends) for offset in range(end, end + count)]
        self.helper.produce(self.name, [
            Record(b"job-%d" % one.offset, one.key.encode(), one.partition) for one in new])
        self.ends = [end + count for end in self.ends]
        return new

    def open(self, peer=None, explicit=True, exactly=0):
        worker = Worker(peer or self.client, f"worker-{len(self.workers)}-{self.name}")
        worker.peer.call("share_open", id=worker.id, group=self.name, topics=[self.name],
                         explicit=explicit, exactly=exactly)
        self.workers.append(worker)
        return worker

    def open_apart(self, **settings):
        """A worker in a process of its own."""
        peer = self.client.twin()
        self.cleanup.callback(peer.stop)
        return self.open(peer, **settings)

    def expect_drained(self, worker):
        """The lowest available offset goes first, so a new record shows that none is left."""
        expect(worker.work(len(new := self.fill(1))), new, "deliveries after the last one")
        worker.close()


@pytest.fixture
def queue(client, helper, name):
    with contextlib.ExitStack() as cleanup:
        yield Queue(client, helper, name, cleanup)


def again(deliveries, count):
    return [one._replace(count=count) for one in deliveries]


@each_client
def test_implicit(queue):
    queue.create(partitions=3)
    sent, worker = queue.fill(700), queue.open(explicit=False)
    expect(worker.work(len(sent), judge=None), sent, "deliveries")
    worker.close()
    queue.expect_drained(queue.open())


@each_client
def test_accept_release_reject(queue):
    """A record that is always released is archived at the delivery limit."""
    queue.create(share_delivery_count_limit=3)
    sent, worker = queue.fill(12), queue.open()
    wanted = sorted(sent + again(sent[1::3], 2) + again(sent[1::3], 3))
    found = worker.work(len(wanted), lambda one: ("accept", "release", "reject")[one.offset % 3])
    expect(found, wanted, "deliveries")
    queue.expect_drained(worker)


@each_client
def test_one_at_a_time(queue):
    """Two workers hold different records of one batch."""
    queue.create()
    sent, workers = queue.fill(8), [queue.open(exactly=1) for _ in range(2)]
    found = []
    for _ in range(len(sent) // 2):
        held = [worker.receive() for worker in workers]
        expect(list(map(len, held)), [1, 1], "records of each poll")
        for worker, deliveries in zip(workers, held, strict=True):
            worker.acknowledge(deliveries, ["accept"])
            found += deliveries
    expect(sorted(found), sent, "deliveries")
    for worker in workers:
        worker.close()


@each_client
def test_killed_worker(queue):
    """Its records return with the end of its connection: the lock would outlast the test."""
    queue.create(share_record_lock_duration_ms=60_000)
    sent, first = queue.fill(5), queue.open_apart()
    held = first.receive()
    first.peer.stop()
    second = queue.open()
    found = second.work(len(sent))
    expect([one.offset for one in found], [one.offset for one in sent], "offsets")
    expect(found[:len(held)], again(held, 2), "redeliveries")
    queue.expect_drained(second)


@each_client
def test_read_committed(queue):
    queue.create(share_isolation_level="read_committed")
    call = functools.partial(queue.helper.call, id=queue.name)
    call("producer_open", transactional_id=queue.name, timeout_ms=60_000, codec="none")
    for key in ("aborted", "first", "aborted", "second"):
        call("producer_begin")
        call("producer_send", topic=queue.name, records=[Record(b"", key.encode(), 0).to_json()])
        call("producer_end", commit=key != "aborted")
    call("producer_close")
    worker = queue.open()
    expect([one.key for one in worker.work(2)], ["first", "second"], "keys")
    worker.close()


@each_client
def test_renew(queue):
    queue.create()
    sent, worker = queue.fill(1), queue.open()
    expect(worker.receive(), sent, "delivery")
    worker.acknowledge(sent, ["renew"])
    if queue.client.name == "java":  # it returns a renewed record from the next poll
        expect(worker.receive(), sent, "the renewed record")
    worker.acknowledge(sent, ["accept"])
    queue.expect_drained(worker)


@each_client
def test_dead_letters(queue):
    if queue.helper.cluster:
        raise Unsupported("the controller of Apache Kafka 4.3 has no share.version 2")
    letters = f"dlq.{queue.name}"
    queue.helper.create(letters, errors_deadletterqueue_group_enable="true")
    queue.cleanup.callback(queue.helper.delete, letters)
    queue.create(share_delivery_count_limit=2, errors_deadletterqueue_topic_name=letters,
                 errors_deadletterqueue_copy_record_enable="true")
    queue.fill(3)
    worker = queue.open()
    worker.work(4, lambda one: ("accept", "reject", "release")[one.offset])
    found = sorted(
        (one.key, one.value, *(dict(one.headers)[f"__dlq.errors.{name}"]
                               for name in ("topic", "offset", "delivery.count")))
        for one in queue.helper.consume(letters, 0, 2))
    topic = queue.name.encode()
    expect(found, [(b"1", b"job-1", topic, b"1", b"1"), (b"2", b"job-2", topic, b"2", b"2")],
           "dead letters")
    queue.expect_drained(worker)


@one_client  # it waits for a lock to expire
def test_hung_worker(queue):
    """Its records return when their locks expire, although its connection stays."""
    queue.create(share_record_lock_duration_ms=LOCK_MS)
    sent, first = queue.fill(1), queue.open_apart()
    expect(first.receive(), sent, "delivery")
    with first.peer.paused():
        second = queue.open()
        expect(second.work(1), again(sent, 2), "redelivery")
    second.close()


@one_client
def test_tool_describe_reset_delete(queue, tools):
    def run(*arguments):
        return tools.run(SHARE_GROUPS, "--group", queue.name, *arguments)

    def offsets():
        return [(row["START-OFFSET"], row["LAG"]) for row in table(run("--describe"))]

    queue.create()
    sent, worker = queue.fill(4), queue.open()
    worker.work(len(sent))
    [row] = table(run("--describe", "--members"))
    expect((row["CLIENT-ID"], row["ASSIGNMENT"]), (worker.id, f"{queue.name}:0"), "--members")
    contains(run("--describe", "--state"), "Stable")
    [row] = [row for row in table(tools.run(GROUPS, "--list", "--share"))
             if row["GROUP"] == queue.name]
    expect((row["TYPE"], row["PROTOCOL"]), ("Share", "share"), "kafka-groups")
    contains(run("--delete"), "not EMPTY")
    worker.close()
    eventually(lambda: "Empty" in run("--describe", "--state"), True, "an empty group")
    queue.fill(2)
    eventually(lambda: offsets()[0][1], "2", "lag")
    run("--reset-offsets", "--topic", queue.name, "--to-earliest", "--execute")
    eventually(offsets, [("0", "6")], "offsets after --reset-offsets")
    worker = queue.open()
    expect([one[1:3] for one in worker.work(6)], [(n, 1) for n in range(6)], "after the reset")
    worker.close()
    eventually(lambda: "Empty" in run("--describe", "--state"), True, "an empty group")
    contains(run("--delete-offsets", "--topic", queue.name), "Successful")
    contains(run("--delete"), "successful")
    expect(queue.name in tools.run(SHARE_GROUPS, "--list").split(), False, "listed")


@one_client
def test_tool_console_consumer(queue, tools):
    queue.create()
    queue.fill(3)
    printed = tools.run(CONSOLE_SHARE_CONSUMER, "--topic", queue.name, "--group", queue.name,
                        "--max-messages", "3", "--timeout-ms", "50000")
    expect(printed.split(), ["job-0", "job-1", "job-2"], "output")
    queue.expect_drained(queue.open())


@one_client
def test_tool_performance(queue, tools):
    queue.create()
    queue.fill(3000)
    printed = tools.run(SHARE_PERFORMANCE, "--topic", queue.name, "--group", queue.name,
                        "--num-records", "3000", "--threads", "2", "--timeout", "50000")
    header, row = ([cell.strip() for cell in line.split(",")]
                   for line in printed.splitlines() if line.count(",") > 4)
    expect(dict(zip(header, row, strict=True))["data.consumed.in.nMsg"], "3000", "records")
