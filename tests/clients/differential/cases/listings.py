"""Requests that can ask for all topics, groups or transactions."""

from tests.clients.differential.codec import NO_ID
from tests.clients.differential.interview import cases


@cases("Metadata")
def metadata(b):
    b.vary(dict(Topics=[dict(Name="read")]))
    b.ask("invalid name", dict(Topics=[dict(Name="a b")]))
    b.ask("metadata log", dict(Topics=[dict(Name="__cluster_metadata")]))
    b.ask("no creation", dict(Topics=[dict(Name="a b"), dict(Name="none")]),
          AllowAutoTopicCreation=False, IncludeTopicAuthorizedOperations=True)
    if b.version >= 10:
        by_id = dict(Name=None, TopicId=b.ids["read"])
        b.vary(dict(Topics=[by_id]), case="by id: ")
        b.ask("by id and by name", dict(Topics=[by_id, dict(Name="mark", TopicId=NO_ID)]))


@cases("DescribeTopicPartitions")
def describe_topic_partitions(b):
    request = dict(Topics=[dict(Name="read"), dict(Name="mark")], ResponsePartitionLimit=2)
    b.vary(request)
    b.vary(request | dict(Cursor=dict(TopicName="read", PartitionIndex=1)), case="cursor: ")


@cases("ListGroups")
def list_groups(b):
    b.ask("all", {})
    b.vary(dict(StatesFilter=["stable"], TypesFilter=["Classic"]))
    b.ask("share and streams", dict(TypesFilter=["share", "Streams"]))


@cases("ListTransactions")
def list_transactions(b):
    # Whether a transaction is older than some milliseconds is a race.
    b.vary(dict(StateFilters=["Ongoing"], TransactionalIdPattern="o.*"), kept=["DurationFilter"])
    b.ask("all", {})
    b.ask("old ones", dict(StateFilters=["Ongoing"], DurationFilter=10**9))
    b.ask("unknown producer", dict(ProducerIdFilters=[10**12]))
    b.ask("invalid pattern", dict(TransactionalIdPattern="("))


@cases("ListConfigResources")
def list_config_resources(b):
    b.vary(dict(ResourceTypes=[2]))
    for kind in (4, 8, 16, 32):
        b.ask(f"type {kind}", dict(ResourceTypes=[kind]))


@cases("DescribeLogDirs")
def describe_log_dirs(b):
    b.vary(dict(Topics=[dict(Topic="read", Partitions=[0])]))


@cases("ElectLeaders")
def elect_leaders(b):
    request = dict(TopicPartitions=[dict(Topic="read", Partitions=[0])])
    b.vary(request)
    b.ask("unclean", request, ElectionType=1)
