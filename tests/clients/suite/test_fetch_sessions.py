"""Fetch sessions (KIP-227), request by request, and what Apache Kafka 4.3.1 answers to them."""

import pytest

from tests.clients.suite.answers import (
    FETCH, FETCH_SESSION_ID_NOT_FOUND, UNKNOWN_ID, UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION)
from tests.clients.python.protocol import Record
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import noise

INVALID_FETCH_SESSION_EPOCH, INCONSISTENT_TOPIC_ID, FETCH_SESSION_TOPIC_ID_ERROR = 71, 103, 106
NAMES, IDS = (7, 12), (13, 16)


class Fetcher:
    """Asks for partitions of one topic, in one session."""

    def __init__(self, asker, version, topic):
        self.asker, self.version, self.topic = asker, version, topic
        self.topic_id = asker.made(topic, 4)
        self.session, self.epoch = 0, 0

    def ask(self, offsets=(), forgotten=(), **fields):
        """A request with the next epoch, from {partition: offset}; all of the answer."""
        fields = {"Version": self.version, "SessionID": self.session, "SessionEpoch": self.epoch,
                  "MaxBytes": 1 << 20, "TopicID": self.topic_id, **fields}
        version = fields.pop("Version")
        topic = {"Topic": self.topic, "TopicID": fields.pop("TopicID")}
        topics = [{**topic, "Partitions": [
            {"Partition": partition, "FetchOffset": offset, "PartitionMaxBytes": 10}
            for partition, offset in dict(offsets).items()]}]
        gone = [{**topic, "Partitions": list(forgotten)}]
        return self.asker.ask(
            FETCH, version, MaxWaitMillis=0, MinBytes=0, **fields, Topics=topics if offsets else [],
            ForgottenTopics=gone if forgotten else [])

    def told(self, offsets=(), forgotten=(), **fields):
        """The same, and the session goes on: what it tells of, as {partition: (code, records)}."""
        found = self.ask(offsets, forgotten, **fields)
        expect(found["ErrorCode"], 0, f"epoch {self.epoch}")
        self.session, self.epoch = found["SessionID"], self.epoch + 1
        return {p["Partition"]: (p["ErrorCode"], bool(p["RecordBatches"]))
                for topic in found["Topics"] or [] for p in topic["Partitions"]}

    def produce(self, *partitions):
        for partition in partitions:
            record = Record(noise(partition, 100), partition=partition)
            self.asker.helper.produce(self.topic, [record])


@pytest.fixture(params=NAMES + IDS, ids="v{}".format)
def fetcher(request, asker, topic):
    return Fetcher(asker, request.param, topic)


def test_changes(fetcher):
    """Partitions are told of when they have records, an error, or another end than before."""
    empty, full = (0, False), (0, True)
    missing = (UNKNOWN_TOPIC_OR_PARTITION, False)
    expect(fetcher.told({0: 0, 1: 0, 2: 0}), {0: empty, 1: empty, 2: empty}, "all at first")
    for step, (produced, offsets, forgotten, expected) in enumerate((
            ((), {}, (), {}),
            ((1,), {}, (), {1: full}),
            ((), {}, (), {1: full}),
            ((), {1: 1}, (), {}),
            ((1, 2), {1: 2, 2: 1}, (), {1: empty, 2: empty}),
            ((), {3: 0}, (), {3: empty}),
            ((), {99: 0}, (), {99: missing}),
            ((), {}, (), {99: missing}),
            ((), {0: 5}, (99,), {0: (1, False)}),
            ((), {}, (), {0: (1, False)}),
            ((), {0: 0}, (), {0: empty}),
            ((), {}, (77,), {}),
            ((0,), {}, (0,), {}),
            ((), {0: 0}, (), {0: full}),
            ((), {0: 0}, (0,), {}))):
        fetcher.produce(*produced)
        expect(fetcher.told(offsets, forgotten), expected, f"step {step}")


def test_turns(fetcher):
    """Who had records is read last: an answer with room for one batch has each in its turn."""
    fetcher.produce(0, 1, 2, 3)
    found = fetcher.told({3: 0, 1: 0, 0: 0, 2: 0}, MaxBytes=10)
    expect([p for p, (_, records) in found.items() if records], [3], "at first")
    turns = [list(fetcher.told(MaxBytes=10)) for _ in range(6)]
    expect(turns, [[3], [1], [0], [2], [3], [1]], "whose records come")


def test_errors(fetcher):
    """A session has one way to name topics, and one next epoch; who errs does not end it."""
    fetcher.told({0: 0})
    first = fetcher.session
    other = {7: 13, 12: 13, 13: 12, 16: 12}[fetcher.version]
    for fields, code in (
            ({"SessionEpoch": 2}, INVALID_FETCH_SESSION_EPOCH),
            ({"SessionEpoch": -2}, INVALID_FETCH_SESSION_EPOCH),
            ({"SessionID": first ^ 1}, FETCH_SESSION_ID_NOT_FOUND),
            ({"Version": other}, FETCH_SESSION_TOPIC_ID_ERROR),
            ({"Version": other, "SessionEpoch": 2}, INVALID_FETCH_SESSION_EPOCH)):
        found = fetcher.ask({1: 0}, **fields)
        answer = (found["ErrorCode"], found["SessionID"], found["Topics"] or [])
        expect(answer, (code, 0, []), fields)
    expect(fetcher.told(), {}, "it goes on")


def test_ends(fetcher):
    """A session ends with a full request that names it, and with its last partition."""
    def next_code():
        return fetcher.ask(SessionID=first, SessionEpoch=1)["ErrorCode"]

    fetcher.told({0: 0})
    first, fetcher.epoch = fetcher.session, 0
    fetcher.told({0: 0, 1: 0})
    expect((fetcher.session not in (0, first), next_code()), (True, FETCH_SESSION_ID_NOT_FOUND),
           "another one in its place")
    first, fetcher.epoch = fetcher.session, -1
    expect(list(fetcher.told({2: 0})), [2], "no session")
    expect((fetcher.session, next_code()), (0, FETCH_SESSION_ID_NOT_FOUND), "no session")
    fetcher.told({0: 0, 1: 0})
    first = fetcher.session
    expect(fetcher.told(forgotten=(1,)), {}, "one is left")
    expect(fetcher.session, first, "one is left")
    expect(fetcher.told({2: 0}, (0, 2)), {2: (0, False)}, "none is left")
    expect((fetcher.session, next_code()), (0, FETCH_SESSION_ID_NOT_FOUND), "none is left")


def test_topics_that_go(fetcher):
    """One that is made again is another one for those who know its id."""
    by_id, helper = fetcher.version in IDS, fetcher.asker.helper
    fetcher.produce(0)
    expect(fetcher.told({0: 1}), {0: (0, False)}, "it is there")
    helper.delete(fetcher.topic)
    eventually(fetcher.told, {0: (UNKNOWN_TOPIC_OR_PARTITION, False)}, "it is gone")
    fetcher.asker.create(fetcher.topic, 4)
    again = (INCONSISTENT_TOPIC_ID if by_id else 1, False)
    eventually(fetcher.told, {0: again}, "it is another one")
    expect(fetcher.told(), {0: again}, "each time")


@pytest.mark.parametrize("fetcher", IDS, indirect=True, ids="v{}".format)
def test_ids_that_nobody_knows(fetcher):
    unknown = {0: (UNKNOWN_TOPIC_ID, False)}
    expect(fetcher.told({0: 0}, TopicID=UNKNOWN_ID), unknown, "at first")
    expect(fetcher.told({1: 0}), {0: unknown[0], 1: (0, False)}, "with one that is there")
    expect(fetcher.told(), unknown, "each time")
    expect(fetcher.told(forgotten=(0,), TopicID=UNKNOWN_ID), {}, "forgotten")
