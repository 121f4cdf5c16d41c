"""A client as the suite sees it: an adapter process that answers JSON lines."""

import contextlib
import json
import os
import selectors
import signal
import subprocess
import threading
import time

from tests.clients.python.protocol import KafkaFailure, Record, Unsupported

ANSWER_S = 60
START_S = 120  # more for the first answer, while the adapter loads its libraries
LEADER_S = 10
# LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, NETWORK_EXCEPTION, UNKNOWN_LEADER_EPOCH, and
# OFFSET_NOT_AVAILABLE from a new leader whose high watermark has not caught up (KIP-207)
NO_LEADER = (5, 6, 13, 75, 78)
MIB = 1 << 20


class Peer:
    """Started by its first request, and again after it hung or died."""

    replication = 1  # of new topics, and also the number of brokers
    cluster = None  # the `replicated.Brokers`, if there are several

    def __init__(self, name, command, log, environment, scenarios=("",), creates_topics=True,
                 groups=(), truncation=False, transactions=()):
        self.name, self.command, self.log, self.environment = name, command, log, environment
        self.scenarios, self.creates_topics = scenarios, creates_topics
        self.truncation = truncation  # whether a consumer says that records were replaced
        self.groups = groups  # the protocols of consumer groups that it has
        self.transactions = transactions  # the tests of its transactions, by how they begin
        self.helper = None  # a second client, for what this one does not have or must not know
        self.process, self.answer_s = None, ANSWER_S
        self.busy = threading.Lock()  # one that several threads use, they use by call() or consume()
        self.owed = False  # an answer that nobody has read yet

    def create(self, topic, partitions=1, replication=None, **configs):
        replication = replication or self.replication
        self.call("create", topic=topic, partitions=partitions, replication=replication,
                  configs=dotted(configs))
        self.await_metadata(topic, partitions)

    def delete(self, topic):
        self.call("delete", topic=topic)
        self.await_metadata(topic, 0)

    def await_metadata(self, topic, partitions):
        if self.cluster:
            self.cluster.await_metadata(topic, partitions)

    def partitions(self, topic):
        return self.call("partitions", topic=topic)

    def configs(self, topic):
        return self.call("configs", topic=topic)

    def alter(self, name, kind="topic", replacing=False, **changes):
        """None puts a config back to its default."""
        if replacing:
            changes = {name: value for name, value in changes.items() if value is not None}
        self.call("alter", kind=kind, name=name, changes=dotted(changes), replacing=replacing)

    def grow(self, topic, partitions):
        self.call("grow", topic=topic, partitions=partitions)
        self.await_metadata(topic, partitions)

    def trim(self, topic, before, partition=0):
        """Deletes the records before an offset; where the partition starts then."""
        return self.call("trim", topic=topic, partition=partition, before=before)

    def offset(self, topic, at, partition=0):
        return self.led("offset", topic=topic, partition=partition, at=at)

    def led(self, op, **fields):
        """Asks again for a while when the partition has no leader yet."""
        deadline = time.monotonic() + LEADER_S
        while True:
            try:
                return self.call(op, **fields)
            except KafkaFailure as failure:
                if failure.code not in NO_LEADER or time.monotonic() > deadline:
                    raise
            time.sleep(0.05)

    def produce(self, topic, records, codec="none", acks="all", idempotent=False, max_bytes=MIB):
        return self.call(
            "produce", topic=topic, records=[record.to_json() for record in records], codec=codec,
            acks=acks, idempotent=idempotent, max_bytes=max_bytes)

    def consume(self, topic, start, count, **settings):
        """Reads from offset `start` of partition 0, or from {partition: offset}."""
        with self.busy:
            self.begin_consume(topic, start, count, **settings)
            return self.end_consume()

    def begin_consume(self, topic, start, count, reset="error", fetch_bytes=MIB, wait_ms=20_000,
                      isolation=None):
        places = start if isinstance(start, dict) else {0: start}
        self.send("consume", topic=topic, start=list(places.items()), count=count, reset=reset,
                  fetch_bytes=fetch_bytes, wait_ms=wait_ms, isolation=isolation)

    def end_consume(self):
        return [Record.from_json(fields) for fields in self.receive()]

    def call(self, op, **fields):
        with self.busy:
            self.send(op, **fields)
            return self.receive()

    def twin(self):
        """The same client in a process of its own."""
        twin = Peer(self.name, self.command, self.log, self.environment)
        twin.replication, twin.cluster = self.replication, self.cluster
        return twin

    def send(self, op, **fields):
        if self.owed:
            self.stop()
        if self.process is None:
            with open(self.log, "ab") as log:
                self.process = subprocess.Popen(
                    self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                    env=self.environment)
            self.answer_s = ANSWER_S + START_S
        self.owed = True
        self.process.stdin.write(json.dumps({"op": op, **fields}).encode() + b"\n")
        self.process.stdin.flush()

    def receive(self):
        answer = json.loads(self.line(time.monotonic() + self.answer_s))
        self.owed, self.answer_s = False, ANSWER_S
        if "code" in answer:
            raise KafkaFailure(answer["code"], answer.get("message", ""))
        if "unsupported" in answer:
            raise Unsupported(answer["unsupported"])
        if "error" in answer:
            raise RuntimeError(answer["error"])
        return answer["ok"]

    def answers_within(self, seconds):
        """Whether the answer to the last request has begun to arrive."""
        with selectors.DefaultSelector() as ready:
            ready.register(self.process.stdout, selectors.EVENT_READ)
            return bool(ready.select(seconds))

    def line(self, deadline):
        pieces, output = [], self.process.stdout.fileno()
        with selectors.DefaultSelector() as ready:
            ready.register(output, selectors.EVENT_READ)
            while not (pieces and pieces[-1].endswith(b"\n")):
                if not ready.select(max(0, deadline - time.monotonic())):
                    raise TimeoutError(f"{self.name} gave no answer in {self.answer_s} s")
                pieces.append(os.read(output, MIB))
                if not pieces[-1]:
                    raise RuntimeError(f"{self.name} ended; see {self.log}")
        return b"".join(pieces)

    @contextlib.contextmanager
    def paused(self):
        """Its process stands still meanwhile."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def stop(self):
        if self.process is not None:
            self.process.kill()
            with contextlib.suppress(BrokenPipeError), self.process:
                pass  # leaving closes the pipes and waits
        self.process, self.owed = None, False


def dotted(configs):
    return {name.replace("_", "."): value for name, value in configs.items()}
