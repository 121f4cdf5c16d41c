"""Requests about the offsets of groups."""

from tests.clients.differential.cases.steps import commit, consumer, offsets_of, stable_member
from tests.clients.differential.interview import cases


@cases("OffsetFetch")
def offset_fetch(b):
    def of(group, **member):
        topic = dict(Name="read", PartitionIndexes=[0])
        groups = [dict(GroupId=group, Topics=[topic | dict(TopicId=b.ids["read"])], **member)]
        return dict(GroupId=group, Topics=[topic], Groups=groups)

    b.vary(of("offsets"))
    if b.version >= 9:
        who = consumer(b)
        b.vary(of(who.pop("GroupId"), **who), kept=["Topics"], case="consumer: ")


@cases("OffsetCommit")
def offset_commit(b):
    group = b.name("group")
    b.ask("first", commit(b, group))
    b.ask("long metadata", commit(b, group, "a" * 5000))
    b.note("fetched", offsets_of(b, group))
    b.vary(commit(b, group))
    for case, who, epoch in (("classic: ", stable_member(b), "GenerationId"),
                             ("consumer: ", consumer(b), "MemberEpoch")):
        who["GenerationIdOrMemberEpoch"] = who.pop(epoch)
        b.vary(commit(b, group) | who, ["Topics", "RetentionTimeMs"], case)
        b.ask(case + "no member", commit(b, who["GroupId"]))


@cases("OffsetDelete")
def offset_delete(b):
    def delete():
        group = b.name("group")
        b.call("OffsetCommit", 9, **commit(b, group))
        return dict(GroupId=group, Topics=[dict(Name="read", Partitions=[{}])])

    b.vary(delete)
    request = delete()
    for group in ("classic", "consumer"):
        b.ask(f"subscribed, {group}", request, GroupId=group)
    b.ask("deleted", request)
    b.note("fetched", offsets_of(b, request["GroupId"]))
