"""The brokers of a run, each started when a test first asks for it."""

import functools
import pathlib
import shutil
import tempfile

from tests.clients.suite.broker import Broker
from tests.clients.suite.clients import peers
from tests.clients.ecosystem.programs import LOGS

BOTH = ("offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
        "group.initial.rebalance.delay.ms=0")
KAFKA = ("broker.session.timeout.ms=600000", "log.cleaner.dedupe.buffer.size=2097152")
CORELOG = ("clamp.replication.factor=false", "http.listener=off")


class Cluster:
    """One broker, Apache Kafka if there is no binary, and a client that helps the tests."""

    def __init__(self, running, name, binary, *settings):
        self.running = running
        self.files = pathlib.Path(running.enter_context(tempfile.TemporaryDirectory()))
        self.data, log = self.files / "logs", LOGS / f"{name}.log"
        self.broker = (Broker.corelog(binary, self.data, log, *BOTH, *CORELOG, *settings) if binary
                       else Broker.reference(self.files, log, *BOTH, *KAFKA, *settings))
        self.bootstrap = self.broker.bootstrap
        running.callback(self.broker.stop)
        self.broker.start()
        self.helper = self.own(peers(self.bootstrap, LOGS)["helper"])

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


class Clusters:
    def __init__(self, running, binary, cli):
        self.running, self.binary, self.cli = running, binary, cli
        shutil.rmtree(LOGS, ignore_errors=True)
        LOGS.mkdir()
        self.corelog = Cluster(running, "corelog", binary)

    @functools.cached_property
    def second(self):
        return Cluster(self.running, "second", self.binary)

    @functools.cached_property
    def kafka(self):
        return Cluster(self.running, "kafka", None)
