"""Requests about the members and the offsets of share groups, and other requests to such groups."""

from tests.clients.differential.cases.groups import DOWNGRADE, UPGRADE, set_level
from tests.clients.differential.cases.steps import (
    commit,
    consumer_join,
    join,
    share_group,
    share_join,
    share_member,
    share_offsets,
    streams_join,
    topic,
)
from tests.clients.differential.connection import until
from tests.clients.differential.interview import cases

OTHER_TYPES = ["classic", "consumer", "offsets", "streams"]


def offsets_of(b, group):
    return b.call("DescribeShareGroupOffsets", 1, Groups=[dict(GroupId=group, Topics=None)])


def assigned(b, who):
    """Sends heartbeats until one has partitions, and returns only the assignment."""
    found = []

    def has_partitions():
        response = b.call("ShareGroupHeartbeat", 1, **who)
        assert response["ErrorCode"] == 0, response
        who["MemberEpoch"] = response["MemberEpoch"]
        found[:] = (response["Assignment"] or {}).get("TopicPartitions", [])
        return found

    until(has_partitions, "an assignment")
    return dict(TopicPartitions=found)


@cases("ShareGroupHeartbeat")
def heartbeat(b):
    b.vary(lambda: share_join(b, share_group(b)), ["GroupId"], "join: ")
    b.vary(lambda: share_member(b))
    b.ask("join: no group id", share_join(b, ""))
    b.ask("join: blank member id", share_join(b, share_group(b)), MemberId=" ")
    for group in OTHER_TYPES:
        b.ask(f"join {group}", share_join(b, group))
    first = share_member(b)
    b.ask("join again", share_join(b, first["GroupId"]), MemberId=first["MemberId"])
    second = b.call(b.api, b.version, **share_join(b, first["GroupId"]))
    # Which partitions it gets is the assignor's choice.
    b.note("second member", second | dict(Assignment=bool(second["Assignment"]["TopicPartitions"])))
    b.ask("leave", first, MemberEpoch=-1)
    b.ask("after leaving", first)


@cases("ShareGroupHeartbeat")
def new_group(b):
    group, name = b.name("group"), topic(b, partitions=2)
    request = share_join(b, group) | dict(SubscribedTopicNames=[name])
    response = b.ask("new group", request)
    if not response["Assignment"]["TopicPartitions"]:
        response = dict(Assignment=assigned(b, request | dict(MemberEpoch=response["MemberEpoch"])))
    b.note("new group: assigned", response["Assignment"])
    b.note("new group: described", offsets_of(b, group))


@cases("ShareGroupDescribe")
def describe(b):
    b.vary(dict(GroupIds=["share"]))
    b.ask("others", dict(GroupIds=[*OTHER_TYPES, share_group(b)]))


@cases("DescribeShareGroupOffsets")
def describe_offsets(b):
    topics = [dict(TopicName="read", Partitions=[0])]
    b.vary(dict(Groups=[dict(GroupId=share_group(b, start=2), Topics=topics)]))
    b.ask("others", dict(Groups=[dict(GroupId=name, Topics=topics) for name in OTHER_TYPES]))
    b.ask("others, all topics", dict(Groups=[dict(GroupId=it, Topics=None) for it in OTHER_TYPES]))


@cases("AlterShareGroupOffsets")
def alter_offsets(b):
    b.vary(lambda: share_offsets(share_group(b), start=3, partitions=1))
    group = share_group(b)
    for start in (4, 1, 99):
        b.ask(f"to {start}", share_offsets(group, start, partitions=1))
        b.note(f"to {start}: described", offsets_of(b, group))
    for group in ["share", *OTHER_TYPES]:
        b.ask(f"of {group}", share_offsets(group))


@cases("DeleteShareGroupOffsets")
def delete_offsets(b):
    def of(group, name="read"):
        return dict(GroupId=group, Topics=[dict(TopicName=name)])

    b.vary(lambda: of(share_group(b)))
    group = share_group(b)
    b.ask("other topic", of(group, "mark"))
    b.ask("first", of(group))
    b.note("first: described", offsets_of(b, group))
    b.ask("again", of(group))
    for group in ["share", *OTHER_TYPES]:
        b.ask(f"of {group}", of(group))


@cases("DeleteGroups")
def delete_groups(b):
    b.ask("share and streams, with members", dict(GroupsNames=["share", "streams"]))
    group = share_group(b)
    b.ask("share", dict(GroupsNames=[group]))
    b.note("share: described", offsets_of(b, group))


# A request of another protocol, for the id of a share group or a streams group.
MISDIRECTED = {
    "JoinGroup": lambda b, group: join(group),
    "Heartbeat": lambda b, group: dict(GroupId=group, MemberId="a"),
    "DescribeGroups": lambda b, group: dict(Groups=[group]),
    "ConsumerGroupHeartbeat": consumer_join,
    "ConsumerGroupDescribe": lambda b, group: dict(GroupIds=[group]),
    "OffsetCommit": commit,
    "OffsetFetch": lambda b, group: dict(GroupId=group, Groups=[dict(GroupId=group, Topics=None)]),
    "OffsetDelete": lambda b, group: dict(
        GroupId=group, Topics=[dict(Name="read", Partitions=[{}])]),
}


def misdirected(b):
    for group in ("share", "streams"):
        b.ask(f"{group} group", MISDIRECTED[b.api](b, group))


for api in MISDIRECTED:
    cases(api)(misdirected)

# The feature that an API needs, its default level, and a request.
NEEDS = {
    "ShareGroupHeartbeat": ("share.version", 2, lambda b: share_join(b, "share")),
    "ShareGroupDescribe": ("share.version", 2, lambda b: dict(GroupIds=["share"])),
    "ShareFetch": ("share.version", 2, lambda b: dict(GroupId="share", MemberId="a")),
    "ShareAcknowledge": ("share.version", 2, lambda b: dict(GroupId="share", MemberId="a")),
    "StreamsGroupHeartbeat": ("streams.version", 1, lambda b: streams_join(b, "streams")),
    "StreamsGroupDescribe": ("streams.version", 1, lambda b: dict(GroupIds=["streams"])),
}


def without_the_feature(b):
    feature, level, request = NEEDS[b.api]
    set_level(b, feature, 0, DOWNGRADE)
    b.ask("turned off", request(b))
    set_level(b, feature, level, UPGRADE)


for api in NEEDS:
    cases(api)(without_the_feature)
