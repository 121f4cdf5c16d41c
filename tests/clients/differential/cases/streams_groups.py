"""Requests about streams groups."""

from tests.clients.differential.cases.steps import commit, streams_join, streams_member, topic
from tests.clients.differential.connection import until
from tests.clients.differential.interview import cases

OTHER_TYPES = ["classic", "consumer", "offsets", "share"]
NO_TASKS = dict(ActiveTasks=[], StandbyTasks=[], WarmupTasks=[])


def joining(b, *subtopologies, group=None):
    numbered = [dict(SubtopologyId=str(index)) | one for index, one in enumerate(subtopologies)]
    return streams_join(b, group or b.name("group")) | dict(Topology=dict(Subtopologies=numbered))


def described(b, group):
    b.settle_groups()
    return b.call("StreamsGroupDescribe", 1, GroupIds=[group])


@cases("StreamsGroupHeartbeat")
def heartbeat(b):
    b.vary(lambda: streams_join(b, b.name("group")), case="join: ")
    b.vary(lambda: streams_member(b))
    for group in ("classic", "consumer", "share"):
        b.ask(f"join {group}", streams_join(b, group))
    group = b.name("group")
    b.call("OffsetCommit", 9, **commit(b, group))
    b.ask("join an empty classic group", streams_join(b, group))
    b.ask("no timeout", streams_join(b, b.name("group")), RebalanceTimeoutMs=-1)
    tasks = [dict(SubtopologyId="0", Partitions=[0])]
    b.ask("join with tasks", streams_join(b, b.name("group")), ActiveTasks=tasks)
    for case, owned in (("unknown subtopology", dict(SubtopologyId="9", Partitions=[0])),
                        ("unknown task", dict(SubtopologyId="0", Partitions=[9]))):
        b.ask(case, streams_member(b) | NO_TASKS, ActiveTasks=[owned])
    b.ask("active and standby", streams_member(b) | NO_TASKS, ActiveTasks=tasks, StandbyTasks=tasks)


@cases("StreamsGroupHeartbeat")
def topologies(b):
    def internal(**more):
        return [dict(Name=b.name("internal"), **more)]

    read = dict(SourceTopics=["read"])
    b.ask("pattern", joining(b, dict(SourceTopicRegex=["r.*"])))
    b.ask("internal source", joining(b, dict(SourceTopics=["__consumer_offsets"])))
    b.ask("invalid source", joining(b, dict(SourceTopics=["a b"])))
    b.ask("not copartitioned", joining(b, dict(
        SourceTopics=["read", "mark"], CopartitionGroups=[dict(SourceTopics=[0, 1])])))
    b.ask("changelog with partitions",
          joining(b, read | dict(StateChangelogTopics=internal(Partitions=2))))
    b.ask("changelog of another size",
          joining(b, read | dict(StateChangelogTopics=[dict(Name=topic(b))])))
    b.ask("repartition topic without a writer",
          joining(b, dict(RepartitionSourceTopics=internal())))
    group = streams_member(b)["GroupId"]
    b.ask("other topology", joining(b, dict(SourceTopics=["mark"]), group=group))
    request = streams_join(b, group)
    b.ask("newer topology", request, Topology=request["Topology"] | dict(Epoch=1))

    shuffled = internal(TopicConfigs=[dict(Key="retention.ms", Value="-1")])
    request = joining(
        b, read | dict(RepartitionSinkTopics=[shuffled[0]["Name"]]),
        dict(RepartitionSourceTopics=shuffled, StateChangelogTopics=(changelog := internal())))
    response = b.ask("internal topics", request)
    names = [dict(Name=one["Name"]) for one in shuffled + changelog]
    until(lambda: all(it["Partitions"] for it in b.call("Metadata", 9, Topics=names)["Topics"]),
          "the internal topics")
    b.settle_metadata()
    b.ask("internal topics exist", dict(GroupId=request["GroupId"], MemberId=request["MemberId"],
                                        MemberEpoch=response["MemberEpoch"]))
    b.note("internal topics: described", described(b, request["GroupId"]))


@cases("StreamsGroupHeartbeat")
def members(b):
    """One task, so that the assignors have no choice."""
    group, source = b.name("group"), dict(SourceTopics=["mark"])
    first = joining(b, source, group=group) | dict(
        InstanceId="one", UserEndpoint=dict(Host="a", Port=1))
    who = dict(GroupId=group, MemberId=first["MemberId"], InstanceId="one",
               MemberEpoch=b.ask("static", first)["MemberEpoch"])
    b.ask("static twice", joining(b, source, group=group), InstanceId="one")
    b.ask("static leaves", who, MemberEpoch=-2)
    back = first | dict(MemberId=b.name("member"))
    epoch = b.ask("static is back", back)["MemberEpoch"]
    b.ask("static was replaced", who)
    who |= dict(MemberId=back["MemberId"], MemberEpoch=epoch)
    offsets = [dict(SubtopologyId="0", Partition=0, Offset=7)]
    b.ask("task offsets", who, TaskOffsets=offsets, TaskEndOffsets=offsets)
    b.note("task offsets: described", described(b, group))
    second = joining(b, source, group=group) | dict(ProcessId="other")
    b.ask("second member", second)
    b.ask("second member shuts down", dict(GroupId=group, MemberId=second["MemberId"]),
          MemberEpoch=-1, ShutdownApplication=True)
    b.ask("after the shutdown", who)


@cases("StreamsGroupDescribe")
def describe(b):
    b.vary(dict(GroupIds=["streams"]))
    b.ask("others", dict(GroupIds=OTHER_TYPES))


@cases("StreamsGroupTopologyDescriptionUpdate")
def update_description(b):
    who = streams_member(b)
    node = dict(Name="source", NodeType=1, SourceTopics=["read"])
    request = dict(GroupId=who["GroupId"], MemberId=who["MemberId"], TopologyDescription=dict(
        Subtopologies=[dict(SubtopologyId="0", Nodes=[node])]))
    b.ask("valid", request)
    b.ask("unknown member", request, MemberId=b.name("member"))
    b.ask("unknown group", request, GroupId=b.name("group"))


@cases("OffsetCommit")
def offset_commit(b):
    who = streams_member(b)
    request = commit(b, who["GroupId"]) | dict(MemberId=who["MemberId"])
    for case, step in (("own", 0), ("older", -1), ("newer", 1)):
        b.ask(f"streams: {case} epoch", request,
              GenerationIdOrMemberEpoch=who["MemberEpoch"] + step)
