"""Requests of transactions."""

from tests.clients.differential.cases.steps import (
    LONG_MS,
    add_partition,
    consumer,
    offsets_of,
    producer,
    stable_member,
    topic,
    write,
)
from tests.clients.differential.interview import cases


def begun(b):
    owner = producer(b)
    b.call("AddPartitionsToTxn", 3, **add_partition(owner, topic(b, "transactions")))
    return owner


def state_of(b, owner):
    return b.call("DescribeTransactions", 0, TransactionalIds=[owner["TransactionalId"]])


@cases("DescribeTransactions")
def describe_transactions(b):
    b.vary(dict(TransactionalIds=["open"]))
    b.ask("others", dict(TransactionalIds=["committed", "aborted", "mark"]))


@cases("InitProducerId")
def init_producer_id(b):
    timeout = dict(TransactionTimeoutMs=LONG_MS)
    b.vary(lambda: producer(b) | timeout)
    b.ask("idempotent", dict(TransactionalId=None))
    for ms in (-1, 0, 10**9):
        b.ask(f"timeout {ms}", dict(TransactionalId=b.name("new"), TransactionTimeoutMs=ms))
    name = begun(b)["TransactionalId"]
    b.ask("fencing", timeout, TransactionalId=name)
    b.ask("after fencing", timeout, TransactionalId=name)


@cases("AddPartitionsToTxn")
def add_partitions_to_txn(b):
    # The partition is there already: else a transaction that is named twice races with itself.
    b.vary(add_partition(begun(b), "transactions"))
    owner = producer(b)
    request = add_partition(owner, "transactions")
    b.ask("first", request)
    request["V3AndBelowTopics"].append(dict(Name="none", Partitions=[0]))
    b.ask("one unknown", request)
    b.note("described", state_of(b, owner))


@cases("AddOffsetsToTxn")
def add_offsets_to_txn(b):
    owner = producer(b)
    b.vary(owner | dict(GroupId=b.name("group")))
    b.note("described", state_of(b, owner))


@cases("EndTxn")
def end_txn(b):
    b.vary(lambda: begun(b) | dict(Committed=True))
    for word, committed in (("commit", True), ("abort", False)):
        b.ask(f"{word} of nothing", producer(b), Committed=committed)
        owner = begun(b)
        b.ask(word, owner, Committed=committed)
        b.ask(f"{word} again", owner, Committed=committed)
        b.ask(f"{word}, then the opposite", owner, Committed=not committed)
        b.note(f"{word} described", state_of(b, owner))


@cases("TxnOffsetCommit")
def txn_offset_commit(b):
    owner, group = producer(b), b.name("group")
    topics = [dict(Name="read", TopicId=b.ids["read"], Partitions=[dict(CommittedOffset=3)])]
    request = owner | dict(GroupId=group, Topics=topics)
    b.ask("not added", request)
    b.call("AddOffsetsToTxn", 3, **owner, GroupId=group)
    b.ask("added", request)
    b.note("fetched while open", offsets_of(b, group))
    if b.version < 3:
        b.vary(request)
    else:
        classic, modern = stable_member(b), consumer(b)
        classic["GenerationIdOrMemberEpoch"] = classic.pop("GenerationId")
        b.vary(request | classic)
        epoch = modern.pop("MemberEpoch")
        for step in (-1, 0, 1):
            b.ask(f"member epoch {step:+}", request | modern,
                  GenerationIdOrMemberEpoch=epoch + step)
    b.call("EndTxn", 4, **owner, Committed=True)
    b.note("fetched", offsets_of(b, group))


@cases("WriteTxnMarkers")
def write_txn_markers(b):
    def abort():
        owner = producer(b)
        write(b, owner, topic(b, "transactions"))
        del owner["TransactionalId"]
        topics = [dict(Name="transactions", PartitionIndexes=[0])]
        return dict(Markers=[owner | dict(Topics=topics)])

    b.vary(abort)
