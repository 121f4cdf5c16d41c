"""What every client that has transactions must be able to do with them, and all that read them."""

import dataclasses
import functools
import time

import pytest

from tests.clients.suite.clients import TESTED, named, with_old_java
from tests.clients.suite.members import Group
from tests.clients.suite.producers import Producer, expect_fenced
from tests.clients.python.protocol import Record
from tests.clients.suite.report import eventually, expect, expect_in_time
from tests.clients.suite.scenarios import make

COMMITTED, UNCOMMITTED = "read_committed", "read_uncommitted"

INVALID_TXN_STATE = 48

EXPIRY_S = 40  # Apache Kafka looks for transactions that are too old every ten seconds
QUICK_S = 8
MANY, MANY_S = 200, 60


@dataclasses.dataclass
class Stage:
    """One test of one client: a topic, and a transactional id of the same name."""

    client: object
    helper: object
    name: str

    def producer(self, **settings):
        return Producer(self.client, self.name, **settings)

    def plain(self, *values, partition=0):
        """Records outside of any transaction."""
        self.helper.produce(self.name, records(*values, partition=partition))

    def begin_read(self, isolation, count, first=0, client=None, **settings):
        (client or self.client).begin_consume(
            self.name, first, count, isolation=isolation, **settings)

    def read(self, isolation, count, **settings):
        self.begin_read(isolation, count, **settings)
        return values(self.client.end_consume())

    def ends(self):
        """The end for readers of committed records, and that of the log."""
        return [self.client.offset(self.name, at) for at in ("stable", "latest")]

    def await_ends(self, stable, latest, what, wait_s=60):
        """A broker may answer the end of a transaction before the log has it."""
        eventually(self.ends, [stable, latest], f"stable and latest offset {what}", wait_s)


def pytest_generate_tests(metafunc):
    if "stage" in metafunc.fixturenames:
        name = metafunc.function.__name__.removeprefix("test_").replace("_", "-")
        metafunc.parametrize("client", with_old_java(
            lambda client: name.startswith(client.transactions)), indirect=True)


@pytest.fixture
def stage(client, helper, name):
    make(helper, name)
    return Stage(client, helper, name)


def records(*values, partition=0):
    return [Record(value.encode(), b"k", partition) for value in values]


def values(found):
    return [record.value.decode() for record in found]


def until_any(read, tries=20):
    """Repeats a read with a short timeout that found nothing: the client may be slow to start."""
    return next(filter(None, (read() for _ in range(tries))), [])


def test_commit(stage):
    """Two partitions get their records, each once, in order, whoever reads."""
    topic = f"{stage.name}-2"
    make(stage.helper, topic, 2)
    sent = [[f"{partition}:{index}" for index in range(50)] for partition in range(2)]
    producer = stage.producer()
    producer.begin()
    for half in (slice(25), slice(25, 50)):
        for partition in range(2):
            offsets = producer.send(topic, records(*sent[partition][half], partition=partition))
            expect(offsets, list(range(50))[half], "acknowledged offsets")
    producer.end()
    eventually(lambda: stage.helper.led("ends", topic=topic), [51, 51], "ends")
    for partition in range(2):  # a record too many would push this one out
        stage.helper.produce(topic, records("end", partition=partition))
    for isolation in (COMMITTED, UNCOMMITTED):
        found = stage.client.consume(topic, {0: 0, 1: 0}, 102, isolation=isolation)
        for partition in range(2):
            part = [record for record in found if record.partition == partition]
            expect(values(part), [*sent[partition], "end"], f"{isolation} in {partition}")
            expect([record.offset for record in part], [*range(50), 51], "offsets")


def test_abort(stage):
    """What is aborted is hidden from readers of committed records alone; offsets count it."""
    producer, committed, everything = stage.producer(), [], []
    for number in range(6):
        sent = [f"{number}:{index}" for index in range(10)]
        producer.write(stage.name, records(*sent), commit=number % 2 == 0)
        committed += sent if number % 2 == 0 else []
        everything += sent
    stage.await_ends(66, 66, "after six transactions")
    stage.plain("end")
    expect(stage.read(COMMITTED, 31), [*committed, "end"], COMMITTED)
    expect(stage.read(UNCOMMITTED, 61), [*everything, "end"], UNCOMMITTED)
    expect(stage.read(COMMITTED, 21, first=15), [*committed[10:], "end"], "from within an aborted")


def test_open_holds_back(stage):
    """Also what others have written behind it; readers go on once it has ended, either way."""
    reader = stage.client.twin()
    try:
        reader.partitions(stage.name)  # it takes its time to start
        for name, is_commit in (("committed", True), ("aborted", False)):
            first = stage.client.offset(stage.name, "latest")
            stage.plain(f"before {name}")
            producer = stage.producer()
            producer.begin()
            producer.send(stage.name, records(name))
            stage.plain("behind")
            stage.await_ends(first + 1, first + 3, "while it is open")
            everything = [f"before {name}", name, "behind"]
            expect(stage.read(UNCOMMITTED, 3, first=first), everything, UNCOMMITTED)
            held_back = functools.partial(stage.read, COMMITTED, 3, first=first, wait_ms=2_000)
            expect(until_any(held_back), everything[:1], COMMITTED)
            wanted = everything if is_commit else everything[::2]
            stage.begin_read(COMMITTED, len(wanted), first=first, client=reader)
            time.sleep(2)
            producer.end(is_commit)
            ended = time.monotonic()
            expect(values(reader.end_consume()), wanted, f"{COMMITTED} after the end")
            expect_in_time(ended, QUICK_S, "reading after the end")
            stage.await_ends(first + 4, first + 4, "after the end")
            producer.close()
    finally:
        reader.stop()


def test_position(stage):
    """A reader gets to the end, though the last records are hidden from it."""
    producer = stage.producer()
    producer.write(stage.name, records("a", "b"))
    producer.write(stage.name, records("c", "d"), commit=False)
    stage.await_ends(6, 6, "after both transactions")
    for isolation in (COMMITTED, UNCOMMITTED):
        expect(read_to_end(stage, isolation), 6, f"position, {isolation}")
    producer.begin()
    producer.send(stage.name, records("e"))
    expect(read_to_end(stage, COMMITTED), 6, "position before an open transaction")
    producer.end()


def read_to_end(stage, isolation):
    return stage.client.call(
        "read_to_end", topic=stage.name, partition=0, isolation=isolation, wait_ms=10_000)


def test_fencing(stage):
    """Who takes over the id aborts what is open, and the first one can neither send nor commit."""
    for number, attempt in enumerate(("send", "commit")):
        first = stage.producer()
        first.begin()
        first.send(stage.name, records("lost"))
        second = stage.producer()
        end = 4 * number + 2
        stage.await_ends(end, end, "after the second producer began")
        if attempt == "send":
            expect_fenced(lambda: first.send(stage.name, records("late")))
        else:
            expect_fenced(first.end)
        second.write(stage.name, records(attempt))
        second.close()
        stage.await_ends(end + 2, end + 2, "after the second producer's transaction")
    expect(stage.read(COMMITTED, 2), ["send", "commit"], COMMITTED)


def test_empty(stage):
    """Transactions without a record end either way, and the producer goes on."""
    producer = stage.producer()
    for is_commit in (True, False, True):
        producer.begin()
        producer.end(is_commit)
    expect(stage.ends(), [0, 0], "ends after empty transactions")
    producer.write(stage.name, records("a"))
    producer.begin()
    producer.end(commit=False)
    stage.await_ends(2, 2, "at last")


def test_many_small(stage):
    producer, started = stage.producer(), time.monotonic()
    for number in range(MANY):
        producer.write(stage.name, records(str(number)))
    expect_in_time(started, MANY_S, f"{MANY} transactions")
    stage.await_ends(2 * MANY, 2 * MANY, "after all")
    expect(stage.read(COMMITTED, MANY), [str(number) for number in range(MANY)], COMMITTED)


def test_timeout(stage):
    """The broker aborts what is open for too long; its producer learns of it, and has no part in
    what the next one with the id does."""
    slow = stage.producer(timeout_ms=2_000)
    slow.begin()
    slow.send(stage.name, records("lost"))
    stage.await_ends(2, 2, "after the time is over", EXPIRY_S)
    expect_fenced(slow.end, INVALID_TXN_STATE)
    stage.producer().write(stage.name, records("kept"))
    expect(stage.read(COMMITTED, 1), ["kept"], COMMITTED)


WRITERS = named(lambda client: "" in client.transactions)


@pytest.fixture(scope="module")
def shared(clients, helper, prefix):
    """One shared partition, and a function that has a client write to it unless it has done so."""
    topic = f"{prefix}-txn-crossing"
    make(helper, topic)
    return topic, functools.cache(lambda writer: overlapping(clients[writer], topic))


@pytest.mark.parametrize("writer", WRITERS)
def test_overlapping_writes(shared, writer):
    _, written = shared
    written(writer)


@pytest.mark.parametrize("client", TESTED, indirect=True)
def test_overlapping_reads(shared, client):
    topic, written = shared
    log = sorted(record for writer in WRITERS for record in written(writer))
    if client.name == "kafkajs":
        read_in_group(client, topic, [(0, offset) for offset, _, committed in log if committed])
        return
    for isolation in (UNCOMMITTED, COMMITTED):
        wanted = [
            (offset, value) for offset, value, committed in log
            if committed or isolation == UNCOMMITTED]
        found = client.consume(topic, 0, len(wanted), isolation=isolation)
        expect([(record.offset, record.value.decode()) for record in found], wanted, isolation)


def overlapping(client, topic):
    """Two transactions at the same time, one of them aborted, then a short one for the end; each
    record as its offset, its value and whether it was committed."""
    producers = [Producer(client, f"{topic}-{client.name}-{part}", codec="gzip") for part in "ab"]
    log = []

    def send(part, count):
        sent = [f"{client.name}:{len(log) + index}" for index in range(count)]
        offsets = producers[part].send(topic, records(*sent))
        log.extend((offset, value, part == 0) for offset, value in zip(offsets, sent))

    for producer in producers:
        producer.begin()
    for part, count in ((0, 40), (1, 40), (0, 1), (1, 1), (0, 40)):
        send(part, count)
    producers[1].end(commit=False)
    send(0, 20)
    producers[0].end()
    producers[0].begin()
    send(0, 1)
    producers[0].end()
    for producer in producers:
        producer.close()
    eventually(lambda: client.offset(topic, "stable"), log[-1][0] + 2, "stable offset")
    return log


def read_in_group(client, topic, wanted):
    """For the one that reads in groups only, and what is committed unless it is told."""
    with Group(f"{topic}-{client.name}", "classic") as group:
        group.open(client, [topic])
        group.read([(topic, *place) for place in wanted])
