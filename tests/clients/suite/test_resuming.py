"""Whoever ends a transaction that another process has begun, with that one's producer id and epoch,
as Flink's exactly-once sink does after a restart. It does not know whether that was done before."""

from tests.clients.suite.answers import DESCRIBE_TRANSACTIONS, persist
from tests.clients.suite.producers import Producer
from tests.clients.python.protocol import Record
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import make

INIT_PRODUCER_ID, END_TXN = 22, 26
NONE, INVALID_TXN_STATE = 0, 48
VERSIONS = (3, 5)  # since 5 an end raises the epoch


def end(asker, version, name, who, commit):
    producer, epoch = who
    return persist(lambda: asker.ask(
        END_TXN, version, TransactionalID=name, ProducerID=producer, ProducerEpoch=epoch,
        Commit=commit))["ErrorCode"]


def test_commits_what_another_has_begun(asker, topic):
    """It may say so again, and not the contrary."""
    for version in VERSIONS:
        name = f"{topic}-{version}"
        make(asker.helper, name)
        first = Producer(asker.helper, name)
        first.begin()
        first.send(name, [Record(b"prepared")])
        [found] = asker.ask(DESCRIBE_TRANSACTIONS, 0, TransactionalIDs=[name])["TransactionStates"]
        expect(found["State"], "Ongoing", "state")
        who = found["ProducerID"], found["ProducerEpoch"]
        for commit, code in ((True, NONE), (True, NONE), (False, INVALID_TXN_STATE), (True, NONE)):
            expect(end(asker, version, name, who, commit), code, f"version {version}, {commit}")
        eventually(lambda: asker.helper.offset(name, "stable"), 2, "the last stable offset")
        [record] = asker.helper.consume(name, 0, 1, isolation="read_committed")
        expect(record.value, b"prepared", "the record")


def test_commits_what_nobody_has_begun(asker, topic):
    """It is told so, and the id can be used all the same."""
    for version in VERSIONS:
        name = f"{topic}-{version}"
        make(asker.helper, name)
        found = persist(lambda: asker.ask(
            INIT_PRODUCER_ID, 4, TransactionalID=name, TransactionTimeoutMillis=60_000))
        who = found["ProducerID"], found["ProducerEpoch"]
        expect(end(asker, version, name, who, True), INVALID_TXN_STATE, f"version {version}")
        Producer(asker.helper, name).write(name, [Record(b"later")])
        eventually(lambda: asker.helper.offset(name, "stable"), 2, "the last stable offset")
