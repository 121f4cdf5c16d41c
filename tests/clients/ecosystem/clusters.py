"""A broker with a client that helps the tests."""

from tests.clients.python.protocol import KafkaFailure
from tests.clients.suite.clients import peers
from tests.cluster import single
from tests.cluster.admin import NotYet, until

BOTH = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1,
        "group.initial.rebalance.delay.ms": 0, "log.cleaner.backoff.ms": 500,
        "log.retention.check.interval.ms": 500, "log.segment.delete.delay.ms": 500}
KAFKA = {"broker.session.timeout.ms": 600_000, "log.cleaner.dedupe.buffer.size": 2 << 20,
         "transaction.abort.timed.out.transaction.cleanup.interval.ms": 1000}
CORELOG = {"clamp.replication.factor": "false"}
NOT_COORDINATOR = 16


class Cluster:
    """One broker, Apache Kafka if there is no binary. `files` is a directory for all about it."""

    def __init__(self, running, files, binary, settings=None):
        self.running, self.files, settings = running, files, BOTH | (settings or {})
        self.broker = running.enter_context(
            single.corelog(binary, files, CORELOG | settings) if binary
            else single.apache(files, KAFKA | settings))
        self.bootstrap = self.broker.address
        self.helper = self.own(peers(self.bootstrap, files)["helper"])

    def own(self, peer):
        """Has the client end before the broker does."""
        self.running.callback(peer.stop)
        return peer

    def properties(self, name, settings):
        """A new file with these settings."""
        path = self.files / f"{name}.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        return path

    def read(self, topic):
        """All records of a topic without gaps; none if there is no such topic."""
        ends = self.helper.led("ends", topic=topic) if self.helper.partitions(topic) else []
        start = dict.fromkeys(range(len(ends)), -2)
        return self.helper.consume(topic, start, sum(ends)) if any(ends) else []

    def positions(self, group, topic, partitions):
        return self.helper.call("group_positions", group=group, topic=topic, partitions=partitions)

    def await_coordinator(self, group, topic):
        """Apache Kafka can name itself as the coordinator before it has become that."""
        def ask():
            try:
                self.positions(group, topic, 1)
            except KafkaFailure as failure:
                if failure.code != NOT_COORDINATOR or self.broker.kind != "Apache Kafka":
                    raise
                raise NotYet(str(failure)) from failure

        until(ask)
