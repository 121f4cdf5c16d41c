"""Requests about the members of groups, in both protocols."""

from tests.clients.differential.cases.steps import commit, consumer, consumer_join, join, member, stable_member, sync
from tests.clients.differential.interview import cases

UPGRADE, DOWNGRADE = 1, 2


@cases("JoinGroup")
def join_group(b):
    b.vary(lambda: join(b.name("group")))
    who = stable_member(b)
    request = join(who["GroupId"])
    b.ask("other type", request, ProtocolType="connect")
    b.ask("other protocol", request, Protocols=[dict(Name="other")])
    b.ask("unknown member", request, MemberId=b.name("member"))
    b.ask("again", request, MemberId=who["MemberId"])
    if b.version >= 5:
        who = stable_member(b, instance="one")
        request = join(who["GroupId"]) | dict(GroupInstanceId="one")
        b.ask("static member is back", request)
        b.ask("static member was replaced", request, MemberId=who["MemberId"])


@cases("SyncGroup")
def sync_group(b):
    b.vary(lambda: sync(member(b)))
    b.ask("again", sync(stable_member(b)), Assignments=[])


@cases("Heartbeat")
def heartbeat(b):
    b.vary(stable_member(b))
    b.vary(stable_member(b, instance="one"), case="static: ")
    b.ask("before SyncGroup", member(b))
    b.ask("consumer group", dict(GroupId="consumer", MemberId="a"))


@cases("LeaveGroup")
def leave_group(b):
    def leave(instance=None):
        who = member(b, instance=instance)
        members = [dict(MemberId=who["MemberId"], GroupInstanceId=instance)]
        return dict(GroupId=who["GroupId"], MemberId=who["MemberId"], Members=members)

    b.vary(leave)
    b.vary(lambda: leave("one"), kept=["GroupId", "Reason"], case="static: ")


@cases("DescribeGroups")
def describe_groups(b):
    b.vary(dict(Groups=["classic"]))
    b.ask("others", dict(Groups=["consumer", "offsets", member(b)["GroupId"]]))


@cases("DeleteGroups")
def delete_groups(b):
    def delete():
        group = b.name("group")
        b.call("OffsetCommit", 9, **commit(b, group))
        return dict(GroupsNames=[group])

    b.vary(delete)
    b.ask("with members", dict(GroupsNames=["classic", "consumer"]))


@cases("ConsumerGroupHeartbeat")
def consumer_group_heartbeat(b):
    kept = ["SubscribedTopicRegex"]  # both look up a pattern in the background
    b.vary(lambda: consumer_join(b, b.name("group")), kept, "join: ")
    b.vary(lambda: consumer(b), kept)
    b.ask("invalid pattern", consumer_join(b, b.name("group")), SubscribedTopicRegex="(")
    b.ask("no timeout", consumer_join(b, b.name("group")), RebalanceTimeoutMs=-1)
    group = b.name("group")
    first = consumer_join(b, group) | dict(InstanceId="one", ServerAssignor="range")
    epoch = b.ask("static", first)["MemberEpoch"]
    b.ask("static twice", consumer_join(b, group), InstanceId="one")
    b.ask("second member", consumer_join(b, group), InstanceId="two")
    b.ask("revoked", dict(GroupId=group, MemberId=first["MemberId"], MemberEpoch=epoch))
    b.ask("static leaves", first, MemberEpoch=-2)


@cases("ConsumerGroupDescribe")
def consumer_group_describe(b):
    b.vary(dict(GroupIds=["consumer"]))
    b.ask("others", dict(GroupIds=["classic", "offsets"]))


def set_level(b, feature, level, kind):
    updates = [dict(Feature=feature, MaxVersionLevel=level, UpgradeType=kind)]
    b.call("UpdateFeatures", 2, FeatureUpdates=updates)
    b.settle_metadata()


@cases("ConsumerGroupHeartbeat")
@cases("ConsumerGroupDescribe")
def without_the_protocol(b):
    describes = b.api == "ConsumerGroupDescribe"
    set_level(b, "group.version", 0, DOWNGRADE)
    b.ask("turned off", dict(GroupIds=["consumer"]) if describes else consumer_join(b, "consumer"))
    set_level(b, "group.version", 1, UPGRADE)
