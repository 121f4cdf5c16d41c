"""A topic copied to another in transactions, together with the offsets of the group that reads it:
each record is there once, whatever is aborted, and whoever is killed meanwhile."""

import threading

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
