"""kafka-transactions and Java's admin client, against transactions of a client of another make."""

import functools

import pytest

from tests.clients.suite.producers import Producer, expect_fenced
from tests.clients.python.protocol import Record
from tests.clients.suite.report import eventually, expect, expect_code
from tests.clients.suite.scenarios import make
from tests.clients.suite.tools import contains, refusal, table

TRANSACTIONS = "org.apache.kafka.tools.TransactionsCommand"
TRANSACTIONAL_ID_NOT_FOUND = 105
TIMEOUT_MS = 50_000


@pytest.fixture
def run(tools):
    return functools.partial(tools.run, TRANSACTIONS)


def opened(helper, name):
    """A producer with an open transaction, which has one record in each of two partitions."""
    make(helper, name, 2)
    producer = Producer(helper, name, timeout_ms=TIMEOUT_MS)
    producer.begin()
    producer.send(name, [Record(b"open", partition=partition) for partition in range(2)])
    return producer


def stable(helper, topic):
    return [helper.offset(topic, "stable", partition) for partition in range(2)]


def test_list_and_describe(run, helper, name):
    """First while it is open, then after it was committed."""
    producer = opened(helper, name)
    for state, places in (("Ongoing", {f"{name}-0", f"{name}-1"}), ("CompleteCommit", {""})):
        listed = {row["TransactionalId"]: row["TransactionState"] for row in table(run("list"))}
        expect(listed[name], state, "listed state")
        [row] = table(run("describe", "--transactional-id", name))
        expect((row["TransactionState"], row["TransactionTimeoutMs"]), (state, str(TIMEOUT_MS)),
               "described state and timeout")
        expect(set(row["TopicPartitions"].split(",")), places, "described partitions")
        if state == "Ongoing":
            producer.end()
            eventually(lambda: stable(helper, name), [2, 2], "stable offsets")
    none = table(run("list", "--duration-filter", "86400000"))
    expect([row for row in none if row["TransactionalId"] == name], [], "older than a day")
    contains(refusal(run, "describe", "--transactional-id", f"{name}-missing"),
             "could not be found")


def test_describe_producers(run, helper, name):
    def start():
        output = run("describe-producers", "--topic", name, "--partition", "1")
        [row] = table(output)
        return row["LastSequence"], row["CurrentTransactionStartOffset"]

    producer = opened(helper, name)
    expect(start(), ("0", "0"), "last sequence and start of the open transaction")
    producer.end(commit=False)
    eventually(lambda: stable(helper, name), [2, 2], "stable offsets")
    expect(start()[1], "None", "start of a transaction after the end")


def test_find_hanging(run, helper, name):
    """An open transaction of which the coordinator knows is none, however old it is."""
    producer = opened(helper, name)
    found = run("find-hanging", "--topic", name, "--max-transaction-timeout", "0")
    contains(found, "StartOffset")
    expect(table(found), [], "hanging transactions")
    producer.end()


def test_abort(run, helper, name):
    """One partition at a time, without the coordinator."""
    producer = opened(helper, name)
    run("abort", "--topic", name, "--partition", "1", "--start-offset", "0")
    expect(stable(helper, name), [0, 2], "stable offsets")
    contains(refusal(run, "abort", "--topic", name, "--partition", "1", "--start-offset", "0"),
             "Could not find any open transactions")
    producer.end(commit=False)
    eventually(lambda: stable(helper, name)[0], 2, "stable offset of the other partition")


def test_force_terminate(run, helper, name):
    producer = opened(helper, name)
    run("forceTerminateTransaction", "--transactionalId", name)
    eventually(lambda: stable(helper, name), [2, 2], "stable offsets")
    expect_fenced(producer.end)


def test_admin(clients, helper, name):
    """What it says of an open transaction, and that it can fence the producer."""
    java = clients["java"]
    producer = opened(helper, name)
    expect(java.call("transaction_list")[name], "Ongoing", "listed state")
    found = java.call("transaction_describe", transactional_id=name)
    places = sorted(found.pop("places"))
    number = found.pop("producer")
    expect(found, {"state": "Ongoing", "timeout_ms": TIMEOUT_MS}, "description")
    expect(places, [[name, 0], [name, 1]], "partitions")
    active = functools.partial(java.call, "transaction_producers", topic=name, partition=0)
    expect(active(), [[number, 0]], "producer id and start of the transaction")
    java.call("transaction_fence", transactional_id=name)
    eventually(lambda: stable(helper, name), [2, 2], "stable offsets")
    expect_fenced(producer.end)
    eventually(active, [[number, None]], "producer id and no transaction")
    expect_code(TRANSACTIONAL_ID_NOT_FOUND, lambda: java.call(
        "transaction_describe", transactional_id=f"{name}-missing"))
