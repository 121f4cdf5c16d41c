"""Transactional producers and copiers as the suite sees them."""

import itertools

from tests.clients.python.protocol import KafkaFailure
from tests.clients.suite.members import SESSION_MS
from tests.clients.suite.report import expect

NUMBERS = itertools.count(1)
TIMEOUT_MS = 60_000
COPY_WAIT_MS = 1_000

# INVALID_PRODUCER_EPOCH, PRODUCER_FENCED: which one a client reports depends on what it has tried.
FENCED = (47, 90)


class Producer:
    """It takes over from whoever has its transactional id."""

    def __init__(self, client, transactional_id, timeout_ms=TIMEOUT_MS, codec="none"):
        self.client, self.name = client, f"{client.name}-{next(NUMBERS)}"
        client.call("producer_open", id=self.name, transactional_id=transactional_id,
                    timeout_ms=timeout_ms, codec=codec)

    def begin(self):
        self.client.call("producer_begin", id=self.name)

    def send(self, topic, records):
        return self.client.call("producer_send", id=self.name, topic=topic,
                                records=[record.to_json() for record in records])

    def end(self, commit=True):
        self.client.call("producer_end", id=self.name, commit=commit)

    def write(self, topic, records, commit=True):
        """A whole transaction."""
        self.begin()
        self.send(topic, records)
        self.end(commit)

    def close(self):
        self.client.call("producer_close", id=self.name)


class Copier:
    """A member of a group that copies a topic to another, partition by partition."""

    def __init__(self, client, group, protocol, transactional_id, source, target, count):
        self.client, self.name = client, f"{client.name}-{next(NUMBERS)}"
        client.call(
            "copier_open", id=self.name, group=group, protocol=protocol, topics=[source],
            assignor="range" if protocol == "classic" else None, instance=None,
            session_ms=SESSION_MS, transactional_id=transactional_id, timeout_ms=TIMEOUT_MS,
            codec="none", target=target, count=count)

    def copy(self, commit=True):
        """One transaction; how many records were in it."""
        return self.client.call("copier_copy", id=self.name, ms=COPY_WAIT_MS, commit=commit)

    def close(self):
        self.client.call("copier_close", id=self.name)


def expect_fenced(call, *also):
    """The producer must say that it has been fenced, or with one of the codes in `also`."""
    try:
        call()
    except KafkaFailure as failure:
        expect(failure.code in (*FENCED, *also), True, f"fenced, instead of {failure}")
    else:
        raise AssertionError("a producer without a transaction of its own went on")
