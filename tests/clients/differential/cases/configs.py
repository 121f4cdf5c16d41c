"""Requests about configs and quotas."""

from tests.clients.differential.cases.steps import pairs, topic
from tests.clients.differential.interview import cases

TOPIC, BROKER, LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32
VALUES = (
    (TOPIC, "read", "cleanup.policy", ("compact, delete", "", "delete,delete", "other")),
    (TOPIC, "read", "compression.type", ("zstd", "ZSTD")),
    (TOPIC, "read", "segment.bytes", ("1", " 2000000 ", "9999999999", "1e7")),
    (TOPIC, "read", "min.cleanable.dirty.ratio", ("1", "1.1")),
    (TOPIC, "read", "preallocate", ("TRUE", "1")),
    (TOPIC, "read", "min.insync.replicas", ("0", "2")),
    (TOPIC, "read", "remote.storage.enable", ("true",)),
    (BROKER, "1", "node.id", ("2",)),
    (BROKER, "1", "num.io.threads", ("9",)),
    (BROKER, "7", "log.retention.ms", ("1",)),
    (LOGGER, "1", "none", ("INFO",)),
    (LOGGER, "1", "root", ("LOUD",)),
    (CLIENT_METRICS, "a", "interval.ms", ("1000", "99", "3600001", "x", "9999999999")),
    (CLIENT_METRICS, "a", "metrics", ("*", "", "a,a", "a,,b")),
    (CLIENT_METRICS, "a", "match", ("client_id = a.*", "", "client_id", "client_id=", "other=a",
                                    "client_id=a=b", "client_id=a)(b")),
    (CLIENT_METRICS, "a", "other", ("1",)),
    (CLIENT_METRICS, "", "metrics", ("nameless",)),
    (GROUP, "a", "consumer.session.timeout.ms", ("1",)),
    (GROUP, "a", "share.auto.offset.reset", ("earliest", "none", "by_duration:P1D",
                                             "by_duration:-PT1S", "by_duration:1")),
    (GROUP, "a", "share.isolation.level", ("read_committed", "other")),
    (GROUP, "a", "share.record.lock.duration.ms", ("15000", "1", "60001")),
    (GROUP, "a", "share.delivery.count.limit", ("2", "1", "11")),
    (GROUP, "a", "share.partition.max.record.locks", ("100", "99", "4001")),
    (GROUP, "a", "errors.deadletterqueue.topic.name", ("dlq.a", "", "__a")),
    (GROUP, "a", "streams.num.standby.replicas", ("2", "3", "-1")),
    (GROUP, "a", "streams.assignor.name", ("sticky", "other")),
)


def describe(kind, name, keys):
    resources = [dict(ResourceType=kind, ResourceName=name, ConfigurationKeys=keys)]
    return dict(Resources=resources, IncludeSynonyms=True)


def alter(kind, name, key, value, **more):
    configs = [pairs({key: value})[0] | more]
    resources = [dict(ResourceType=kind, ResourceName=name, Configs=configs)]
    return dict(Resources=resources, ValidateOnly=True)


@cases("DescribeConfigs")
def describe_configs(b):
    b.vary(describe(TOPIC, "read", ["retention.bytes"]))
    keys = ["log.retention.ms", "log.retention.hours", "message.max.bytes", "num.partitions",
            "auto.create.topics.enable", "log.cleanup.policy", "default.replication.factor"]
    for name in ("1", "", "7", "a"):
        b.ask(f"broker '{name}'", describe(BROKER, name, keys))
        b.ask(f"logger '{name}'", describe(LOGGER, name, ["none"]))
    for name in ("a", ""):
        b.ask(f"group '{name}'", describe(GROUP, name, ["consumer.heartbeat.interval.ms"]))
        b.ask(f"client metrics '{name}'", describe(CLIENT_METRICS, name, None))
    for name in ("__consumer_offsets", "__transaction_state", "__share_group_state"):
        b.ask(name, describe(TOPIC, name, ["cleanup.policy", "segment.bytes", "compression.type"]))


@cases("AlterConfigs")
@cases("IncrementalAlterConfigs")
def alter_configs(b):
    for case, kind, name, key in (("topic", TOPIC, topic(b), "max.message.bytes"),
                                  ("broker", BROKER, "1", "message.max.bytes"),
                                  ("group", GROUP, b.name("group"), "consumer.session.timeout.ms")):
        request = alter(kind, name, key, str(50_000 + b.version))
        # An unknown operation makes Kafka's controller resign.
        b.vary(request, ["ConfigOperation"] + ["ResourceType"] * (kind != TOPIC), f"{case}: ")
        b.ask(f"{case}: altered", request, ValidateOnly=False)
        b.note(f"{case}: described", b.call("DescribeConfigs", 4, **describe(kind, name, [key])))
    for kind, name, key, values in VALUES:
        for value in values:
            b.ask(f"{key}='{value}'", alter(kind, name, key, value))


@cases("IncrementalAlterConfigs")
def operations(b):
    name = topic(b, "operations")
    for word, operation in (("append", 2), ("subtract", 3), ("delete", 1)):
        for key, value in (("cleanup.policy", "compact"), ("retention.ms", "1")):
            request = alter(TOPIC, name, key, value, ConfigOperation=operation)
            b.ask(f"{word} {key}", request, ValidateOnly=False)
        described = b.call("DescribeConfigs", 4, **describe(TOPIC, name, ["cleanup.policy"]))
        b.note(f"{word}: described", described)


@cases("AlterClientQuotas")
def alter_client_quotas(b):
    def of(entity, key="producer_byte_rate", value=1e9):
        parts = [dict(EntityType=kind, EntityName=name) for kind, name in entity.items()]
        return dict(Entries=[dict(Entity=parts, Ops=[dict(Key=key, Value=value)])])

    b.vary(of({"client-id": "a"}) | dict(ValidateOnly=True))
    b.ask("client", of({"client-id": "a"}))
    b.ask("user and client", of({"user": "ANONYMOUS", "client-id": "a"}, "request_percentage", 1.5))
    b.ask("default client", of({"client-id": None}))
    b.ask("other user", of({"user": "u"}), ValidateOnly=True)
    b.ask("fraction", of({"client-id": "b"}, value=1.5))
    b.ask("address", of({"ip": "192.0.2.1"}, "connection_creation_rate", 10))
    b.ask("address with bytes", of({"ip": "192.0.2.1"}))
    b.ask("address and user", of({"ip": "192.0.2.1", "user": "u"}))


@cases("DescribeClientQuotas")
def describe_client_quotas(b):
    b.vary(dict(Components=[dict(EntityType="client-id", Match="a")]))
    for kinds in (["client-id"], ["ip"], ["user", "client-id"], ["ip", "user"]):
        for match in (1, 2):
            components = [dict(EntityType=kind, MatchType=match, Match=None) for kind in kinds]
            b.ask(f"{' and '.join(kinds)}, match {match}", dict(Components=components))
