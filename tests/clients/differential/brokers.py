"""The two brokers, with the settings under which no answer depends on timing."""

from tests.cluster import CACHE, single
from tests.cluster.nodes import NEWEST_KAFKA, java

# No member expires, and each heartbeat gets its assignment at once.
BOTH = {
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
    "group.streams.initial.rebalance.delay.ms": 0,
    # A topic's config that comes from a static one of the broker.
    "log.segment.delete.delay.ms": 500,
    **{f"group.{kind}.{name}": value for kind in ("consumer", "share", "streams")
       for name, value in (("assignment.interval.ms", 0), ("session.timeout.ms", 600_000),
                           ("max.session.timeout.ms", 600_000))},
}
KAFKA = {
    "controller.quorum.append.linger.ms": 0,
    "group.coordinator.append.linger.ms": 0,
    "share.coordinator.append.linger.ms": 0,
    **{f"group.{kind}.assignor.offload.enable": "false"
       for kind in ("consumer", "share", "streams")},
    "broker.session.timeout.ms": 600_000,
    "log.cleaner.dedupe.buffer.size": 2 << 20,
    "num.network.threads": 1,
}
CORELOG = {"group.consumer.quick.heartbeat.interval.ms": 5000}
# Kafka would log every request that changes something, and a long trace for each error.
QUIET = ["-XX:MaxJavaStackTraceDepth=4",
         "-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info"]


def corelog(binary, directory, settings):
    return single.corelog(binary, directory, BOTH | CORELOG | settings)


def kafka(directory, settings):
    node = single.apache(directory, BOTH | KAFKA | settings)
    node.jvm = [*java("1g", "warn", NEWEST_KAFKA), *QUIET]
    return node


def reference(*arguments):
    """The command of a class of ../reference, or of Kafka's jars."""
    single.install_kafka(NEWEST_KAFKA)
    *jvm, classes = java("256m", "warn", NEWEST_KAFKA)
    return [*jvm, f"{classes}:{CACHE}/reference-java", "-Dfile.encoding=UTF-8", *arguments]
