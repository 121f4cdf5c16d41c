"""Requests that write, read, find and delete records."""

from tests.clients.differential.batches import APPEND_TIME, CONTROL, GZIP, NOW, batch
from tests.clients.differential.cases.steps import LONG_MS, append, produce, producer, topic, transactional_batch
from tests.clients.differential.interview import cases

# With one broker and no remote storage, these requests never wait for their timeout.
SHORT_MS = (-1, 0, 1)

BATCHES = {
    "gzip": batch(attributes=GZIP),
    "null value": batch([None]),
    "no timestamp": batch([b"a"], at=-1),
    "wrong checksum": batch()[:-2] + b"x\0",
    "half a batch": batch()[:-5],
    "half a header": batch()[:9],
    "two batches": batch() * 2,
    "no record": batch([]),
    "wrong count": batch(count=3),
    "magic 1": batch(magic=1),
    "magic 3": batch(magic=3),
    "unknown codec": batch(attributes=7),
    "no zstd inside": batch(attributes=4),
    "control batch": batch(attributes=CONTROL),
    "from the future": batch(at=NOW * 2),
    "too large": batch([b"a" * 2000]),
    "no sequence": batch(producer=(10**12, 0)),
    "base offset": batch(offset=5),
    "says append time": batch(attributes=APPEND_TIME),
}


@cases("Produce")
def produce_records(b):
    name = topic(b, partitions=2, configs={"max.message.bytes": "1000", "retention.ms": "-1"})
    compacted = topic(b, "compacted", configs={"cleanup.policy": "compact"})
    stamped = topic(b, "stamped", configs={"message.timestamp.type": "LogAppendTime"})
    request = produce(b, name, batch())
    for acks in (-2, 1, 2):  # 0 has no answer
        b.ask(f"acks {acks}", request, Acks=acks)
    for case, epoch, sequence in (("first", 1, 0), ("again", 1, 0), ("next", 1, 2), ("gap", 1, 9),
                                  ("old epoch", 0, 4), ("gap in a new epoch", 2, 4),
                                  ("new epoch", 2, 0)):
        records = batch(producer=(10**12, epoch), sequence=sequence)
        b.ask(f"idempotent: {case}", produce(b, name, records))
    owner = producer(b)
    in_transaction = produce(b, name, transactional_batch(owner))
    b.ask("not added", in_transaction, TransactionalId=owner["TransactionalId"])
    stranger = produce(b, name, transactional_batch(owner | dict(ProducerId=10**12 + 1)))
    b.ask("unknown transaction", stranger, TransactionalId="none")
    b.ask("no transactional id", stranger)
    for case, records in BATCHES.items():
        b.ask(case, produce(b, name, records))
    for ms in SHORT_MS:
        b.ask(f"timeout {ms}", produce(b, stamped, batch()), TimeoutMs=ms)
    capped = topic(b, "capped", configs={"max.decompressed.message.bytes": "50"})
    for codec in (0, GZIP):
        for size in (44, 45):
            records = batch([b"a" * size] * 2, key=None, attributes=codec)
            b.ask(f"values of {size} bytes, codec {codec}", produce(b, capped, records))
    b.ask("no key", produce(b, compacted, batch(key=None)))
    b.ask("append time", produce(b, stamped, batch()))
    b.ask("internal", request, TopicData=[
        dict(Name="__consumer_offsets", PartitionData=[dict(Records=batch())])])
    b.vary(produce(b, name, batch(), 1), kept=["Acks"])


@cases("Fetch")
def fetch(b):
    def of(**partition):
        partitions = [dict(PartitionMaxBytes=10_000) | partition]
        return dict(Topics=[dict(Topic="read", TopicId=b.ids["read"], Partitions=partitions)])

    b.vary(of(FetchOffset=2), kept=["ReplicaId", "ReplicaState"])
    b.ask("follower", of(), ReplicaId=7, ReplicaState=dict(ReplicaId=7))
    for offset in (3, 6, 7):
        b.ask(f"offset {offset}", of(FetchOffset=offset))
    b.ask("diverged", of(FetchOffset=9, LastFetchedEpoch=0))
    for level in (0, 1):
        b.ask(f"transactions, isolation {level}", of(Partition=1), IsolationLevel=level)
        b.ask(f"empty, isolation {level}", of(Partition=2), IsolationLevel=level)
    if b.version >= 7:
        session = b.ask("session begun", of(FetchOffset=6), SessionEpoch=0)["SessionId"]
        b.ask("session without news", {}, SessionId=session, SessionEpoch=1)
        b.ask("session with news", of(FetchOffset=4), SessionId=session, SessionEpoch=2)
        b.ask("session, wrong epoch", {}, SessionId=session, SessionEpoch=9)
        b.ask("session ended", {}, SessionId=session)


@cases("ListOffsets")
def list_offsets(b):
    def of(partition, time):
        partitions = [dict(PartitionIndex=partition, Timestamp=time)]
        topics = [dict(Name="read", Partitions=partitions)]
        return dict(ReplicaId=-1, TimeoutMs=LONG_MS, Topics=topics)

    b.vary(of(0, -1))
    for ms in SHORT_MS:
        b.ask(f"timeout {ms}", of(0, NOW + 10), TimeoutMs=ms)
    b.ask("last stable", of(1, -1), IsolationLevel=1)
    for time in range(-7, 1):
        b.ask(f"time {time}", of(0, time))
        b.ask(f"empty, time {time}", of(2, time))
    for later in (1, 10, 21, 22):
        b.ask(f"{later} ms later", of(0, NOW + later))


@cases("OffsetForLeaderEpoch")
def offset_for_leader_epoch(b):
    b.vary(dict(Topics=[dict(Topic="read", Partitions=[{}])]))
    b.ask("empty", dict(Topics=[dict(Topic="read", Partitions=[dict(Partition=2)])]))


@cases("DescribeProducers")
def describe_producers(b):
    b.vary(dict(Topics=[dict(Name="read", PartitionIndexes=[1])]))


@cases("DeleteRecords")
def delete_records(b):
    def of(name, offset):
        return dict(TimeoutMs=LONG_MS, Topics=[dict(Name=name, Partitions=[dict(Offset=offset)])])

    name = topic(b)
    append(b, name, batch())
    b.vary(of(name, 1))
    for ms in SHORT_MS:
        name = topic(b)
        append(b, name, batch())
        for offset in (1, 99, -1):
            b.ask(f"offset {offset}, timeout {ms}", of(name, offset), TimeoutMs=ms)
    b.ask("compacted", of(topic(b, "compacted", configs={"cleanup.policy": "compact"}), 0))
    b.ask("internal", of("__consumer_offsets", 0))
