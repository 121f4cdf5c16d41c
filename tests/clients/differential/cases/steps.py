"""What cases do to have something to ask about, and to see what a request has done.

Here and in all cases `b` is the `Interview` of a broker.
"""

from tests.clients.differential.batches import GZIP, NOW, TRANSACTIONAL, batch
from tests.clients.differential.connection import MARK, until

LONG_MS = 600_000
SUBSCRIPTION = b"\0\0\0\0\0\1\0\4read\xff\xff\xff\xff"  # to the topic "read"
ASSIGNMENT = b"\0\0\0\0\0\0\xff\xff\xff\xff"


def prepare(b):
    """Makes what all cases may read and none changes."""
    topic(b, MARK)
    topic(b, "read", 3, {"retention.bytes": "1000000000"})
    for kind in (0, 1):
        until(lambda: b.call("FindCoordinator", 3, Key="a", KeyType=kind)["ErrorCode"] == 0,
              "an internal topic")
    key = "a:AAAAAAAAAAAAAAAAAAAAAg:0"
    until(lambda: not b.call("FindCoordinator", 6, CoordinatorKeys=[key],
                             KeyType=2)["Coordinators"][0]["ErrorCode"], "the topic of share state")
    b.settle_metadata()
    b.settle_groups()
    until(lambda: b.call("InitProducerId", 4, TransactionalId=MARK,
                         TransactionTimeoutMs=LONG_MS)["ErrorCode"] == 0, "producer ids")
    for records in (batch(), batch(at=NOW + 20, attributes=GZIP), batch(at=NOW + 10, key=None)):
        append(b, "read", records)
    for name in ("committed", "aborted", "open"):
        owner = producer(b, name)
        write(b, owner, "read", 1)
        if name != "open":
            b.call("EndTxn", 4, **owner, Committed=name == "committed")
    b.call("OffsetCommit", 9, **commit(b, "offsets"))
    stable_member(b, "classic")
    consumer(b, "consumer")
    initialized(b, MARK)
    share_member(b, "share")
    streams_member(b, "streams")


def topic(b, name=None, partitions=1, configs=None):
    name = name or b.name("topic")
    wanted = dict(Name=name, NumPartitions=partitions, ReplicationFactor=1, Configs=pairs(configs))
    if name not in b.ids:
        made = b.call("CreateTopics", 7, Topics=[wanted])["Topics"][0]
        assert made["ErrorCode"] == 0, made
        b.ids[name] = made["TopicId"]
        b.neutral.alias("TopicId", made["TopicId"], name)
    return name


def pairs(configs):
    return [dict(Name=name, Value=value) for name, value in (configs or {}).items()]


def produce(b, name, records, partition=0):
    data = [dict(Index=partition, Records=records)]
    topics = [dict(Name=name, TopicId=b.ids[name], PartitionData=data)]
    return dict(Acks=-1, TimeoutMs=LONG_MS, TopicData=topics)


def append(b, name, records, partition=0, **more):
    answer = b.call("Produce", 11, **produce(b, name, records, partition), **more)
    assert answer["Responses"][0]["PartitionResponses"][0]["ErrorCode"] == 0, answer


def producer(b, name=None):
    name = name or b.name("transaction")
    made = b.call("InitProducerId", 4, TransactionalId=name, TransactionTimeoutMs=LONG_MS)
    assert made["ErrorCode"] == 0, made
    b.neutral.alias("ProducerId", made["ProducerId"], name)
    return dict(TransactionalId=name, ProducerId=made["ProducerId"],
                ProducerEpoch=made["ProducerEpoch"])


def add_partition(owner, name, partition=0):
    fields = owner | dict(Topics=[dict(Name=name, Partitions=[partition])])
    return {"V3AndBelow" + key: value for key, value in fields.items()} | {"Transactions": [fields]}


def transactional_batch(owner):
    ids = owner["ProducerId"], owner["ProducerEpoch"]
    return batch(attributes=TRANSACTIONAL, producer=ids, sequence=0)


def write(b, owner, name, partition=0):
    b.call("AddPartitionsToTxn", 3, **add_partition(owner, name, partition))
    append(b, name, transactional_batch(owner), partition, TransactionalId=owner["TransactionalId"])


def commit(b, group, metadata="note"):
    partitions = [dict(CommittedOffset=3, CommittedLeaderEpoch=0, CommittedMetadata=metadata)]
    topics = [dict(Name="read", TopicId=b.ids["read"], Partitions=partitions)]
    return dict(GroupId=group, Topics=topics)


def offsets_of(b, group):
    return b.call("OffsetFetch", 7, GroupId=group, Topics=None, RequireStable=True)


def join(group):
    return dict(GroupId=group, SessionTimeoutMs=LONG_MS, RebalanceTimeoutMs=LONG_MS,
                ProtocolType="consumer", Protocols=[dict(Name="range", Metadata=SUBSCRIPTION)])


def member(b, group=None, instance=None):
    """The only one of a new classic group, before SyncGroup."""
    group = group or b.name("group")
    joined = b.call("JoinGroup", 5 if instance else 3, **join(group), GroupInstanceId=instance)
    assert joined["ErrorCode"] == 0, joined
    b.neutral.alias("MemberId", joined["MemberId"], f"member of {group}")
    return dict(GroupId=group, MemberId=joined["MemberId"], GenerationId=joined["GenerationId"],
                GroupInstanceId=instance)


def sync(who):
    assignments = [dict(MemberId=who["MemberId"], Assignment=ASSIGNMENT)]
    return who | dict(ProtocolType="consumer", ProtocolName="range", Assignments=assignments)


def stable_member(b, group=None, instance=None):
    who = member(b, group, instance)
    b.call("SyncGroup", 5, **sync(who))
    return who


def consumer_join(b, group):
    return dict(GroupId=group, MemberId=b.name("member"), RebalanceTimeoutMs=LONG_MS,
                SubscribedTopicNames=["read"], TopicPartitions=[])


def consumer(b, group=None):
    """The only member of a new consumer group."""
    return only_member(b, "ConsumerGroupHeartbeat", consumer_join(b, group or b.name("group")))


def share_state(b, group, name="read", partition=0, **fields):
    """A request to the share coordinator about one share-partition."""
    partitions = [dict(Partition=partition, **fields)]
    return dict(GroupId=group, Topics=[dict(TopicId=b.ids[name], Partitions=partitions)])


def initialized(b, group=None, start=0, epoch=1, **where):
    """A group id for which only the share coordinator has state."""
    group = group or b.name("group")
    request = share_state(b, group, **where, StateEpoch=epoch, StartOffset=start)

    def is_done():
        response = b.call("InitializeShareGroupState", 0, **request)
        return response["Results"][0]["Partitions"][0]["ErrorCode"] == 0

    until(is_done, "the share coordinator")
    return group


def share_offsets(group, start=0, partitions=3):
    starts = [dict(PartitionIndex=index, StartOffset=start) for index in range(partitions)]
    return dict(GroupId=group, Topics=[dict(TopicName="read", Partitions=starts)])


def share_group(b, group=None, start=0):
    """An empty share group with start offsets in "read", so that a join is assigned at once."""
    group = group or b.name("group")
    altered = b.call("AlterShareGroupOffsets", 0, **share_offsets(group, start))
    assert altered["ErrorCode"] == 0, altered
    b.settle_groups()
    return group


def share_join(b, group):
    return dict(GroupId=group, MemberId=b.name("member"), SubscribedTopicNames=["read"])


def only_member(b, api, request):
    joined = b.call(api, 1, **request)
    assert joined["ErrorCode"] == 0, joined
    return dict(GroupId=request["GroupId"], MemberId=request["MemberId"],
                MemberEpoch=joined["MemberEpoch"])


def share_member(b, group=None):
    return only_member(b, "ShareGroupHeartbeat", share_join(b, share_group(b, group)))


def streams_join(b, group, sources=("read",)):
    topology = dict(Subtopologies=[dict(SubtopologyId="0", SourceTopics=list(sources))])
    return dict(GroupId=group, MemberId=b.name("member"), RebalanceTimeoutMs=LONG_MS,
                Topology=topology, ProcessId="process", ActiveTasks=[], StandbyTasks=[],
                WarmupTasks=[])


def streams_member(b, group=None):
    return only_member(b, "StreamsGroupHeartbeat", streams_join(b, group or b.name("group")))
