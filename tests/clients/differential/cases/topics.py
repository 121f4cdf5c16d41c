"""Requests that create, grow and delete topics."""

from tests.clients.differential.cases.steps import LONG_MS, pairs, topic
from tests.clients.differential.interview import cases


def metadata_of(b, name):
    return b.call("Metadata", 12, Topics=[dict(Name=name)])


@cases("CreateTopics")
def create_topics(b):
    name = b.name("new.topic")

    def of(**fields):
        topics = [dict(Name=name, NumPartitions=-1, ReplicationFactor=-1) | fields]
        return dict(Topics=topics, validateOnly=True)

    b.vary(of(Configs=pairs({"retention.ms": "100000"})))
    b.vary(of(Assignments=[dict(BrokerIds=[1])]), kept=["Name"], case="assigned: ")
    b.ask("created", of(NumPartitions=2), validateOnly=False)
    b.note("described", metadata_of(b, name))
    for case, other in {"exists": name, "collides": name.replace(".", "_"), "dots": "..",
                        "long": "a" * 250, "space": "a b", "log": "__cluster_metadata"}.items():
        b.ask(f"name: {case}", of(Name=other))
    b.ask("huge", of(Name="huge", NumPartitions=10**6))


@cases("CreatePartitions")
def create_partitions(b):
    name = topic(b)
    topics = [dict(Name=name, Count=2, Assignments=[dict(BrokerIds=[1])])]
    request = dict(Topics=topics, TimeoutMs=LONG_MS)
    b.vary(request | dict(ValidateOnly=True))
    b.ask("grown", request)
    b.ask("again", request)
    b.note("described", metadata_of(b, name))
    b.ask("internal", request, Topics=[topics[0] | dict(Name="__consumer_offsets")],
          ValidateOnly=True)


@cases("DeleteTopics")
def delete_topics(b):
    name = topic(b)
    request = dict(TopicNames=[name], Topics=[dict(Name=name)], TimeoutMs=LONG_MS)
    b.vary(request)
    b.note("described", metadata_of(b, name))
    if b.version >= 6:
        name = topic(b)
        by_id = dict(TopicId=b.ids[name])
        b.ask("by name and by id", request, Topics=[dict(Name=name), by_id])
        b.vary(request | dict(Topics=[dict(TopicId=b.ids[topic(b)])]), case="by id: ")
