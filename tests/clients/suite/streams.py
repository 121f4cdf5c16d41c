"""Kafka Streams counts words while it is killed and its changelog is compacted: each word counts
once."""

import collections
import contextlib
import random
import subprocess
import time

from tests.clients.suite import streams_groups
from tests.clients.suite.members import SESSION_MS
from tests.clients.suite.peer import dotted
from tests.clients.python.protocol import Record
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import COMPACTED, make

PARTITIONS = 2
SETTINGS = {
    "num.stream.threads": 2, "commit.interval.ms": 100, "repartition.purge.interval.ms": 1_000,
    "statestore.cache.max.bytes": 0,  # so that each count is written, not only the latest
    "consumer.session.timeout.ms": SESSION_MS,
    # Its transactional ids are new at each start: what was open when it was killed must expire.
    "producer.transaction.timeout.ms": 5_000}
KILLED = ("client",) * 3
ALSO_KILLED = ("broker", "client", "broker", "broker and client")

WORDS = [f"{number}-{'x' * 1_000}" for number in range(50)]  # a changelog of several segments
LINES, LINE_WORDS, PAUSE_S = 60, 5, 0.05
LIFE = 1_000, 2_000  # counts until it is killed: two lives fill a segment
BACKLOG = 2_000  # words that wait to be counted; a slow start must not pile up more
LATE_S = 1
PATIENCE_S = 50
START_S = 60  # on top of that, for a JVM to start and join on a busy machine


class WordCount:
    """The application, and what it has been given to count."""

    def __init__(self, stock, helper, name, protocol):
        self.helper, self.log = helper, stock.log
        self.lines, self.counts = f"{name}-lines", f"{name}-counts"
        self.changelog = f"{name}-counts-changelog"
        changelog = {f"changelog.{key}": value for key, value in dotted(COMPACTED).items()}
        self.command = [*stock.java, "WordCount", stock.bootstrap, name, self.lines, self.counts,
                        f"group.protocol={protocol}",
                        *(f"{key}={value}" for key, value in (SETTINGS | changelog).items())]
        self.process, self.written, self.chance = None, collections.Counter(), random.Random(1)
        for topic in (self.lines, self.counts):
            make(helper, topic, PARTITIONS)

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def write(self):
        words = self.chance.choices(WORDS, k=LINES * LINE_WORDS)
        self.written.update(words)
        self.helper.produce(self.lines, idempotent=True, records=[
            Record(" ".join(words[line::LINES]).encode(), None, line % PARTITIONS)
            for line in range(LINES)])

    def ends(self):
        return sum(self.helper.led("ends", topic=self.counts))

    def work(self):
        """Until it has counted some words; there are always more."""
        patience = PATIENCE_S
        if self.process is None:
            patience += START_S
            self.process = subprocess.Popen(self.command, stdout=self.log, stderr=self.log)
        wanted = self.ends() + self.chance.randrange(*LIFE)
        deadline = time.monotonic() + patience
        while (ends := self.ends()) < wanted:
            if (status := self.process.poll()) is not None or time.monotonic() > deadline:
                raise AssertionError(f"{ends} counts instead of {wanted}; exit status {status}")
            if self.written.total() < ends + BACKLOG:
                self.write()
            time.sleep(PAUSE_S)

    def is_compacted(self):
        """Whether the first count of a partition is gone."""
        first = [self.read(self.changelog, 1, [partition]) for partition in range(PARTITIONS)]
        return any(record.offset > 0 for [record] in first)

    def read(self, topic, count, partitions=range(PARTITIONS)):
        return self.helper.consume(
            topic, dict.fromkeys(partitions, -2), count, isolation="read_committed",
            wait_ms=PATIENCE_S * 1000)

    def check(self):
        """Each word has been counted from one to the number of times that it was written."""
        total = self.written.total()
        expect(len(self.read(self.counts, total)), total, "counts")
        time.sleep(LATE_S)
        self.helper.produce(self.counts, [  # one count too many would push an end out
            Record(b"0", b"end", partition) for partition in range(PARTITIONS)])
        found = collections.defaultdict(list)
        for record in self.read(self.counts, total + PARTITIONS):
            found[record.key.decode()].append(int(record.value))
        for word, times in self.written.items():
            expect(found.pop(word, []), list(range(1, times + 1)), f"counts of {word[:10]}")
        expect(dict(found), {"end": [0] * PARTITIONS}, "the rest")


def count(stock, helper, name, broker, protocol="classic"):
    with contextlib.ExitStack() as running:
        words = WordCount(stock, helper, name, protocol)
        running.callback(words.kill)
        for victims in ALSO_KILLED if broker else KILLED:
            words.work()
            if "client" in victims:
                words.kill()
            if "broker" in victims and broker.kind == "corelog":  # see restarts/test_copying.py
                broker.kill()
                broker.start()
        eventually(words.is_compacted, True, "whether the changelog is compacted", PATIENCE_S)
        words.work()
        words.check()
        if protocol == "streams":
            words.kill()
            streams_groups.reset_and_delete(stock, name, words.lines)
