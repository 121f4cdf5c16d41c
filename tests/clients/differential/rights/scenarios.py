"""The requests of the matrix. Most change nothing, or fail after their authorization."""

import uuid

from tests.clients.differential.batches import TRANSACTIONAL, batch
from tests.clients.differential.cases.steps import LONG_MS, join
from tests.clients.differential.rights.table import HIDDEN

SCENARIOS = []
ALL_KINDS = ("existing", "missing", "hidden")
ONE_KIND = ("existing",)
NOBODY = dict(ProducerId=10**13, ProducerEpoch=0)
TOPIC, BROKER, LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32


class Resources:
    """The names for one request. A `hidden` list has an existing resource and a denied one."""

    def __init__(self, kind, matrix, new, sender):
        self.kind, self.matrix, self.sender = kind, matrix, sender
        self.new = f"{HIDDEN}-{new}" if kind == "hidden" else new

    def names(self, existing):
        return dict(existing=[existing], missing=["missing"], hidden=[existing, HIDDEN])[self.kind]

    def name(self, existing):
        """For a request with one group or transactional id. Its topics are `names`."""
        return "missing" if self.kind == "missing" else existing

    def one(self, existing):
        """For a request with no other resource."""
        return self.names(existing)[-1]

    def topics(self, field, existing="read", has_id=False, **more):
        return [
            {field: name, **more} | ({"TopicId": self.matrix.topic_id(name)} if has_id else {})
            for name in self.names(existing)
        ]


def case(api, function, label="", versions=range(100), kinds=ALL_KINDS):
    SCENARIOS.append((api, label and f"{label}: ", versions, function, kinds))


def fixed(api, label="", versions=range(100), **fields):
    """A request that names no resource."""
    case(api, lambda _: fields, label, versions, ONE_KIND)


# Lists come first, while there is little.
OPERATIONS = dict(IncludeClusterAuthorizedOperations=True, IncludeTopicAuthorizedOperations=True)
fixed("Metadata", "all", range(1, 100), Topics=None, **OPERATIONS)
fixed("Metadata", "cluster", range(10, 11), Topics=[], **OPERATIONS)
fixed("DescribeTopicPartitions", "all", Topics=[])
fixed("ListGroups")
fixed("ListTransactions")
fixed("ListConfigResources", ResourceTypes=[TOPIC])
fixed("DescribeCluster", IncludeClusterAuthorizedOperations=True)
fixed("DescribeLogDirs", Topics=[dict(Topic="read", Partitions=[0])])
fixed("DescribeQuorum", Topics=[dict(TopicName="other", Partitions=[{}])])
fixed("DescribeClientQuotas")
fixed("DescribeUserScramCredentials", Users=[dict(Name="missing")])
fixed("DescribeDelegationToken", Owners=None)
fixed("ListPartitionReassignments")
ANY_ACL = dict(ResourceTypeFilter=1, PatternTypeFilter=1, Operation=1, PermissionType=1)
fixed("DescribeAcls", **ANY_ACL, PrincipalFilter="User:onlyReadTopic")

# These need no right.
fixed("ApiVersions", ClientSoftwareName="", versions=range(3, 100))
fixed("SaslAuthenticate", AuthBytes=b"")
fixed("GetTelemetrySubscriptions", ClientInstanceId=uuid.UUID(int=1))
fixed("PushTelemetry")
fixed("RenewDelegationToken", Hmac=b"unknown")
fixed("ExpireDelegationToken", Hmac=b"unknown")

QUIET = dict(AllowAutoTopicCreation=False, **OPERATIONS)
case("Metadata", lambda r: dict(Topics=r.topics("Name"), **QUIET), versions=range(4, 100))
case(
    "Metadata",
    lambda r: dict(Topics=r.topics("Name", has_id=True), **QUIET),
    "by id",
    range(12, 100),
)
# The name is invalid, so the topic is not created.
fixed("Metadata", "creating", Topics=[dict(Name="a b")], AllowAutoTopicCreation=True)
case("DescribeTopicPartitions", lambda r: dict(Topics=r.topics("Name")))
case("DescribeProducers", lambda r: dict(Topics=r.topics("Name", PartitionIndexes=[0])))
case(
    "ListOffsets",
    lambda r: dict(ReplicaId=-1, Topics=r.topics("Name", Partitions=[dict(Timestamp=-2)])),
)
case(
    "OffsetForLeaderEpoch",
    lambda r: dict(ReplicaId=-1, Topics=r.topics("Topic", Partitions=[dict(Partition=9)])),
)


def fetch(r, **more):
    partitions = [dict(FetchOffset=0, PartitionMaxBytes=1000)]
    return dict(Topics=r.topics("Topic", "mark", True, Partitions=partitions), **more)


def follower(r):
    """The partition does not exist, so neither broker looks for the replica."""
    topics = r.topics("Topic", has_id=True, Partitions=[dict(Partition=9)])
    return dict(Topics=topics, ReplicaId=7)


case("Fetch", fetch)
case("Fetch", follower, "follower", range(15))
case(
    "Fetch",
    lambda r: follower(r) | dict(ReplicaState=dict(ReplicaId=7)),
    "follower",
    range(15, 100),
)


def produce(r, records, partition=0, **more):
    data = [dict(Index=partition, Records=records)]
    return (
        dict(
            Acks=1,
            TimeoutMs=LONG_MS,
            TopicData=r.topics("Name", "written", True, PartitionData=data),
        )
        | more
    )


OF_TRANSACTION = batch(attributes=TRANSACTIONAL, producer=(10**13, 0), sequence=0)
case("Produce", lambda r: produce(r, batch()))
case("Produce", lambda r: produce(r, batch(), Acks=5), "invalid acks", kinds=ONE_KIND)
case(
    "Produce",
    lambda r: produce(r, OF_TRANSACTION, 9, TransactionalId=r.name("open")),
    "transaction",
)
case("Produce", lambda r: produce(r, OF_TRANSACTION), "no transactional id", kinds=ONE_KIND)
case("DeleteRecords", lambda r: dict(Topics=r.topics("Name", Partitions=[{}]), TimeoutMs=LONG_MS))


def coordinator(key_type, existing):
    return lambda r: dict(KeyType=key_type, Key=r.one(existing), CoordinatorKeys=r.names(existing))


def member(r):
    return dict(GroupId=r.one("classic"), MemberId="unknown")


def offsets(r, indexes):
    by_name = r.topics("Name", PartitionIndexes=[0]) if indexes else None
    by_id = r.topics("Name", has_id=True, PartitionIndexes=[0]) if indexes else None
    groups = [dict(GroupId=name, Topics=by_id) for name in r.names("offsets")]
    return dict(GroupId=r.name("offsets"), Topics=by_name, Groups=groups)


def subscribe(r):
    return dict(
        GroupId=r.new.removeprefix(HIDDEN),
        MemberId="a",
        RebalanceTimeoutMs=LONG_MS,
        SubscribedTopicNames=r.names("read"),
        TopicPartitions=[],
    )


DESCRIBED = dict(IncludeAuthorizedOperations=True)
case("FindCoordinator", coordinator(0, "classic"), "group")
case("FindCoordinator", coordinator(1, "open"), "transaction", range(1, 100))
fixed("FindCoordinator", "share", range(6, 100), KeyType=2, CoordinatorKeys=["a"])
case("DescribeGroups", lambda r: dict(Groups=r.names("classic"), **DESCRIBED))
case("ConsumerGroupDescribe", lambda r: dict(GroupIds=r.names("consumer"), **DESCRIBED))
fixed("ConsumerGroupDescribe", "hidden topic", GroupIds=["shy"])
case("OffsetFetch", lambda r: offsets(r, True))
case("OffsetFetch", lambda r: offsets(r, False), "all", range(2, 100))
case("JoinGroup", lambda r: join(r.one("classic")) | member(r))
case("SyncGroup", lambda r: member(r) | dict(ProtocolType="consumer", ProtocolName="range"))
case("SyncGroup", member, "no protocol", range(5, 100), ONE_KIND)
case("Heartbeat", member)
case("LeaveGroup", lambda r: member(r) | dict(Members=[dict(MemberId="unknown")]))
case("DeleteGroups", lambda r: dict(GroupsNames=r.names("classic")))
case(
    "OffsetDelete",
    lambda r: dict(GroupId=r.name("offsets"), Topics=r.topics("Name", "written", Partitions=[{}])),
)
case(
    "OffsetCommit",
    lambda r: dict(GroupId="committing", Topics=r.topics("Name", has_id=True, Partitions=[{}])),
)
case("ConsumerGroupHeartbeat", subscribe)


def stranger(r, group):
    return dict(GroupId=r.name(group), MemberId="unknown", MemberEpoch=7)


def share_topics(r, **more):
    return [dict(TopicId=r.matrix.topic_id(name), **more) for name in r.names("read")]


def share_fetch(r):
    """The partition does not exist, so no record is acquired."""
    topics = share_topics(r, Partitions=[dict(PartitionIndex=9)])
    return dict(GroupId=r.name("share"), MemberId=r.sender.user[:36], Topics=topics)


def acknowledge(r):
    request = share_fetch(r)
    r.sender.send("ShareFetch", 2, **request | dict(Topics=[]))
    parts = [dict(PartitionIndex=9, AcknowledgementBatches=[dict(AcknowledgeTypes=[1])])]
    return request | dict(ShareSessionEpoch=1, Topics=share_topics(r, Partitions=parts))


def share_state(r):
    return dict(GroupId="share", Topics=share_topics(r, Partitions=[dict(Partition=9)]))


def share_offsets(r, topics):
    return dict(Groups=[dict(GroupId=name, Topics=topics) for name in r.names("idle")])


def streams_join(r):
    subtopology = dict(SubtopologyId="0", SourceTopics=r.names("read"))
    return dict(GroupId=r.new.removeprefix(HIDDEN), MemberId="a", RebalanceTimeoutMs=LONG_MS,
                Topology=dict(Subtopologies=[subtopology]), ProcessId="a", ActiveTasks=[],
                StandbyTasks=[], WarmupTasks=[])


case("ShareGroupHeartbeat",
     lambda r: stranger(r, "share") | dict(SubscribedTopicNames=r.names("read")))
case("ShareGroupDescribe", lambda r: dict(GroupIds=r.names("share"), **DESCRIBED))
fixed("ShareGroupDescribe", "hidden topic", GroupIds=["shy-share"])
case("ShareFetch", share_fetch)
case("ShareFetch", acknowledge, "acknowledging")
case("ShareAcknowledge", acknowledge)
for verb in ("Initialize", "Read", "Write", "Delete"):
    case(f"{verb}ShareGroupState", share_state, kinds=ONE_KIND)
case("ReadShareGroupStateSummary", share_state, kinds=ONE_KIND)
case("DescribeShareGroupOffsets", lambda r: share_offsets(r, r.topics("TopicName", Partitions=[0])))
case("DescribeShareGroupOffsets", lambda r: share_offsets(r, None), "all")
case(
    "AlterShareGroupOffsets",
    lambda r: dict(
        GroupId="idle", Topics=r.topics("TopicName", Partitions=[dict(PartitionIndex=9)])
    ),
)
case(
    "DeleteShareGroupOffsets",
    lambda r: dict(GroupId=r.name("idle"), Topics=r.topics("TopicName", "written")),
)
case("StreamsGroupHeartbeat", streams_join)
case("StreamsGroupDescribe", lambda r: dict(GroupIds=r.names("streams"), **DESCRIBED))
fixed("StreamsGroupDescribe", "hidden topic", GroupIds=["shy-streams"])
case(
    "StreamsGroupTopologyDescriptionUpdate", lambda r: dict(GroupId=r.one("streams"), MemberId="a")
)


def add_partitions(r):
    fields = dict(TransactionalId=r.name("open"), Topics=r.topics("Name", Partitions=[0]), **NOBODY)
    return {"V3AndBelow" + key: value for key, value in fields.items()} | {"Transactions": [fields]}


def marker(r):
    return dict(Markers=[dict(Topics=r.topics("Name", PartitionIndexes=[9]), **NOBODY)])


def transaction(r):
    return dict(TransactionalId=r.one("open"), **NOBODY)


case("DescribeTransactions", lambda r: dict(TransactionalIds=r.names("open")))
fixed("InitProducerId", "idempotent", TransactionalId=None)
case("InitProducerId", lambda r: dict(TransactionalId=r.one("open"), TransactionTimeoutMs=-1))
case("AddPartitionsToTxn", add_partitions, "client", range(4))
case("AddPartitionsToTxn", add_partitions, "broker", range(4, 100))
fixed(
    "AddPartitionsToTxn",
    "internal",
    range(4),
    V3AndBelowTransactionalId="open",
    V3AndBelowTopics=[dict(Name="__consumer_offsets", Partitions=[0])],
)
case("AddOffsetsToTxn", lambda r: transaction(r) | dict(GroupId=r.name("offsets")))
case("EndTxn", transaction)
case(
    "TxnOffsetCommit",
    lambda r: dict(
        TransactionalId=r.name("open"),
        GroupId=r.name("offsets"),
        Topics=r.topics("Name", has_id=True, Partitions=[dict(PartitionIndex=9)]),
        **NOBODY,
    ),
)
case("WriteTxnMarkers", marker)


def new_topic(r):
    name = "read" if r.kind == "existing" else r.new
    return dict(Topics=[dict(Name=name, NumPartitions=1, ReplicationFactor=1)], validateOnly=True)


def delete(r, by_id):
    r.matrix.recreate("doomed")
    names = r.names("doomed")
    topics = [dict(TopicId=r.matrix.topic_id(name)) if by_id else dict(Name=name) for name in names]
    return dict(Topics=topics, TopicNames=names, TimeoutMs=LONG_MS)


def resources(r, **more):
    """One of each type, with a config that the type has."""
    named = [(TOPIC, name, "retention.ms") for name in r.names("read")]
    named += [(GROUP, name, "consumer.session.timeout.ms") for name in r.names("consumer")]
    named += [(BROKER, "", "log.retention.ms"), (CLIENT_METRICS, "a", "interval.ms")]
    return [
        dict(ResourceType=kind, ResourceName=name, **{field: of(key) for field, of in more.items()})
        for kind, name, key in named
    ]


def alter(r):
    changes = resources(r, Configs=lambda key: [dict(Name=key, Value="60000")])
    return dict(Resources=changes, ValidateOnly=True)


def partitions(r):
    topics = r.topics("Name", Count=5, Assignments=None)
    return dict(Topics=topics, ValidateOnly=True, TimeoutMs=LONG_MS)


LOGGERS = dict(ResourceType=LOGGER, ResourceName="1")
case("CreateTopics", new_topic)
case("CreatePartitions", partitions)
case("DescribeConfigs", lambda r: dict(Resources=resources(r, ConfigurationKeys=lambda _: ["x"])))
fixed("DescribeConfigs", "loggers", Resources=[LOGGERS | dict(ConfigurationKeys=["x"])])
case("AlterConfigs", alter)
case("IncrementalAlterConfigs", alter)
fixed("IncrementalAlterConfigs", "loggers", Resources=[LOGGERS], ValidateOnly=True)
case("ElectLeaders", lambda r: dict(TopicPartitions=r.topics("Topic", Partitions=[0])))
case("AlterPartitionReassignments", lambda r: dict(Topics=r.topics("Name", Partitions=[{}])))
case(
    "AlterReplicaLogDirs",
    lambda r: dict(Dirs=[dict(Path="/none", Topics=r.topics("Name", Partitions=[0]))]),
)
QUOTA = dict(
    Entity=[dict(EntityType="user", EntityName="a")],
    Ops=[dict(Key="producer_byte_rate", Value=1000)],
)
fixed("AlterClientQuotas", Entries=[QUOTA], ValidateOnly=True)
FEATURE = dict(Feature="group.version", MaxVersionLevel=1)
fixed("UpdateFeatures", FeatureUpdates=[FEATURE], ValidateOnly=True)
fixed("UnregisterBroker", BrokerId=99)
fixed("UnregisterController", ControllerId=99)
fixed("AlterUserScramCredentials", Deletions=[dict(Name="missing", Mechanism=1)])
ACL = dict(
    ResourceType=2, ResourceName="t", Principal="User:a", Host="*", Operation=3, PermissionType=3
)
fixed("CreateAcls", Creations=[ACL])
HOSTS = ["", "/", "10.0.0.0/8", "010.0.0.1/08", "10.0.0.0/008", "10.0.0.0/33", "10.0.0.256/8",
         "10/8", "10.0.0.0/+8", "10.0.0.0/8 ", "::/0", "::/+8", "::/129", "[::1]/128",
         "fe80::1%1/64", "::ffff:10.0.0.0/104", "::10.0.0.0/104"]
for host in HOSTS:
    fixed("CreateAcls", f"host '{host}'", range(3, 100), Creations=[ACL | dict(Host=host)])
fixed("DeleteAcls", Filters=[ANY_ACL | dict(PrincipalFilter="User:missing")])
# The renewer's type is invalid, so no token is created.
RENEWERS = [dict(PrincipalType="Group", PrincipalName="a")]
fixed(
    "CreateDelegationToken", OwnerPrincipalType="User", OwnerPrincipalName="own", Renewers=RENEWERS
)
case("DeleteTopics", lambda r: delete(r, False))
case("DeleteTopics", lambda r: delete(r, True), "by id", range(6, 100))
# Last, since a second handshake begins a re-authentication or ends the connection.
fixed("SaslHandshake", Mechanism="UNKNOWN", versions=range(1, 2))
