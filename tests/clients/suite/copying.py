"""A topic copied to another in transactions, together with the offsets of the group that reads it:
each record is there once, whatever is aborted, and whoever is killed meanwhile."""

import random
import threading
import time

from tests.clients.suite.members import SESSION_MS
from tests.clients.suite.producers import Copier, Producer
from tests.clients.python.protocol import KafkaFailure, Record
from tests.clients.suite.report import eventually, expect, say
from tests.clients.suite.scenarios import make

PARTITIONS = 3
RECORDS, BATCH = 480, 8
TURNS = RECORDS // BATCH // 4  # of a copier that is certainly not done with them yet
PATIENCE_S = 90

NO_COORDINATOR = (14, 15, 16)  # loading, not available, not this broker

AGAIN_S = 0.5
KILLED = ("broker", "client", "broker", "broker and client")


class Work:
    """A source that grows, its target, and all that must be there in the end."""

    def __init__(self, client, helper, name, protocol):
        self.client, self.helper, self.name, self.protocol = client, helper, name, protocol
        self.source, self.target = f"{name}-source", f"{name}-target"
        self.wanted, self.turns = [], 0
        for topic in (self.source, self.target):
            make(helper, topic, PARTITIONS)

    def fill(self):
        """Aborted records, some in a transaction, and some in none, to be the last of the log."""
        first = len(self.wanted)
        new = [
            Record(b"%d" % number, b"k", number % PARTITIONS)
            for number in range(first, first + RECORDS)]
        writer = Producer(self.helper, f"{self.name}-writer")
        writer.write(self.source, new, commit=False)
        writer.write(self.source, new[:RECORDS // 2])
        writer.close()
        eventually(self.settled, True, "whether the writer's transactions have ended")
        self.helper.produce(self.source, new[RECORDS // 2:], idempotent=True)
        self.wanted += new

    def settled(self):
        return all(
            self.helper.offset(self.source, "stable", partition) == end
            for partition, end in enumerate(self.helper.led("ends", topic=self.source)))

    def await_turns(self, count):
        """Until so many more transactions have been copied, and the next one has begun."""
        wanted = self.turns + count
        eventually(lambda: self.turns >= wanted, True, "whether copying goes on", PATIENCE_S)

    def copier(self, client, transactional_id):
        return Copier(client, self.name, self.protocol, transactional_id, self.source, self.target,
                      BATCH)

    def copying(self, client, number, over):
        """A thread that copies until it is `over`."""
        thread = threading.Thread(
            target=keep_copying, args=(self, client, f"{self.name}-{number}", over), daemon=True)
        thread.start()
        return thread

    def offsets(self):
        """What the group has committed, by partition; None when the broker has only begun."""
        try:
            return self.helper.call(
                "group_positions", group=self.name, topic=self.source, partitions=PARTITIONS)
        except KafkaFailure as failure:
            if failure.code in NO_COORDINATOR:
                return None
            raise

    def await_offsets(self, wait_s):
        ends = self.helper.led("ends", topic=self.source)
        eventually(self.offsets, ends, "committed offsets at the end of the source", wait_s)

    def check(self):
        """The target has each record once, in order; one too many would push an end out."""
        self.helper.produce(self.target, [
            Record(b"end", b"k", partition) for partition in range(PARTITIONS)])
        found = self.client.consume(
            self.target, dict.fromkeys(range(PARTITIONS), 0), len(self.wanted) + PARTITIONS,
            isolation="read_committed")
        for partition in range(PARTITIONS):
            wanted = [one.value for one in self.wanted if one.partition == partition]
            copied = [one.value for one in found if one.partition == partition]
            expect(copied, [*wanted, b"end"], f"copies in partition {partition}")


def copy(client, helper, name, protocol):
    """Every third transaction is aborted, and what it has copied is copied again."""
    work = Work(client, helper, name, protocol)
    work.fill()
    copier, turns, copied = work.copier(client, name), 0, 0
    deadline = time.monotonic() + PATIENCE_S
    while copied < len(work.wanted):
        if time.monotonic() > deadline:
            raise AssertionError(f"{copied} of {len(work.wanted)} copied after {PATIENCE_S} s")
        is_commit = turns % 3 != 1
        count = copier.copy(is_commit)
        turns += count > 0
        copied += count if is_commit else 0
    copier.close()
    work.await_offsets(wait_s=PATIENCE_S)
    work.check()


def taken_over(client, helper, name):
    """Two members; each stands still in turn, until the other one has its part. What it had begun
    to copy must not be committed when it goes on."""
    work, over, chance = Work(client, helper, name, "classic"), threading.Event(), random.Random(1)
    clients = [client, client.twin()]
    threads = [work.copying(one, number, over) for number, one in enumerate(clients)]
    try:
        for one in clients:
            work.fill()
            work.await_turns(chance.randrange(1, TURNS))
            with one.paused():
                work.fill()
                time.sleep(SESSION_MS / 1000 + 2)
        work.await_offsets(wait_s=PATIENCE_S)
    finally:
        over.set()
        for thread in threads:
            thread.join()
    work.check()


def run_all(report, broker, clients, helper, prefix):
    for client in clients:
        for protocol in client.groups if client.transactions else ():
            name = f"{client.name}-{protocol}"
            report.test(f"restart/{client.name}/transactions-{protocol}", lambda: killed(
                broker, client, helper, f"{prefix}-copy-{name}", protocol))


def killed(broker, client, helper, name, protocol):
    """Broker and client are killed while they work; the client begins again until all is done.

    Apache Kafka 4.3.1 is spared: it begins before its partitions have leaders, takes them for
    deleted, and drops the markers of what it had committed, so that this is copied again.
    """
    work, over, chance = Work(client, helper, name, protocol), threading.Event(), random.Random(1)
    copying = work.copying(client, 0, over)
    try:
        for victims in KILLED:
            work.fill()
            work.await_turns(chance.randrange(1, TURNS))
            if "client" in victims and (process := client.process):
                process.kill()
            if "broker" in victims and broker.name == "Corelog":
                broker.kill()
                broker.start()
        work.await_offsets(wait_s=PATIENCE_S)
    finally:
        over.set()
        copying.join()
    work.check()


def keep_copying(work, client, transactional_id, over):
    """What one copier has left open when it failed, the next one ends."""
    copier = told = None
    while not over.is_set():
        try:
            copier = copier or work.copier(client, transactional_id)
            if copier.copy():
                work.turns += 1
        except Exception as failure:
            if str(failure) != told:
                told = str(failure)
                say(f"{client.name} begins again: {' '.join(told.split())[:200]}")
            client.stop()
            copier = None
            over.wait(AGAIN_S)
    client.stop()
