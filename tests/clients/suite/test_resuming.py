"""Whoever ends a transaction that another process has begun, with that one's producer id and epoch,
as Flink's exactly-once sink does after a restart. It does not know whether that was done before."""

from tests.clients.suite.producers import Producer
from tests.clients.python.protocol import Record
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import make

INIT_PRODUCER_ID, END_TXN, DESCRIBE_TRANSACTIONS = 22, 26, 65
NONE, INVALID_TXN_STATE = 0, 48
# COORDINATOR_LOAD_IN_PROGRESS to NOT_COORDINATOR, and CONCURRENT_TRANSACTIONS
AGAIN = (14, 15, 16, 51)
VERSIONS = (3, 5)  # since 5 an end raises the epoch

TESTS = []


def resuming_test(body):
    TESTS.append(("resuming/" + body.__name__.replace("_", "-"), body))
    return body


def run_all(report, asker, prefix):
    for name, body in TESTS:
        report.test(name, lambda: body(asker, f"{prefix}-{name.replace('/', '-')}"))


def persist(ask):
    """Asks until the broker no longer wants to be asked again."""
    answers = []

    def done():
        answers.append(ask())
        return answers[-1]["ErrorCode"] not in AGAIN

    eventually(done, True, "an answer")
    return answers[-1]


def end(asker, version, name, who, commit):
    producer, epoch = who
    return persist(lambda: asker.ask(
        END_TXN, version, TransactionalID=name, ProducerID=producer, ProducerEpoch=epoch,
        Commit=commit))["ErrorCode"]


@resuming_test
def commits_what_another_has_begun(asker, prefix):
    """It may say so again, and not the contrary."""
    for version in VERSIONS:
        name = f"{prefix}-{version}"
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


@resuming_test
def commits_what_nobody_has_begun(asker, prefix):
    """It is told so, and the id can be used all the same."""
    for version in VERSIONS:
        name = f"{prefix}-{version}"
        make(asker.helper, name)
        found = persist(lambda: asker.ask(
            INIT_PRODUCER_ID, 4, TransactionalID=name, TransactionTimeoutMillis=60_000))
        who = found["ProducerID"], found["ProducerEpoch"]
        expect(end(asker, version, name, who, True), INVALID_TXN_STATE, f"version {version}")
        Producer(asker.helper, name).write(name, [Record(b"later")])
        eventually(lambda: asker.helper.offset(name, "stable"), 2, "the last stable offset")
