"""MirrorMaker 2 copies records, configs and the offsets of groups, both ways at once."""

import pytest

from tests.clients.ecosystem.clusters import Cluster
from tests.clients.ecosystem.programs import JAVA, MIRROR_MAKER, Program
from tests.clients.python.protocol import Record
from tests.clients.suite.report import expect
from tests.clients.suite.scenarios import START_MS, make

pytestmark = pytest.mark.soak

OFTEN = ("refresh.topics", "refresh.groups", "sync.topic.configs", "sync.topic.acls",
         "sync.group.offsets", "emit.checkpoints")
REPLICATED = ("", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.",
              "offset.storage.", "status.storage.", "config.storage.")
SETTINGS = {
    "sync.group.offsets.enabled": "true", "offset.lag.max": 0, "offset.flush.interval.ms": 1_000,
    "offset.storage.partitions": 1, "status.storage.partitions": 1,
    **{f"{what}.interval.seconds": 3 for what in OFTEN},
    **{f"{what}replication.factor": 1 for what in REPLICATED}}
RECORDS, TRIMMED = 200, 50


@pytest.mark.parametrize("peer", ["corelog", "kafka"])
def test_both_ways(cluster, running, tested, tmp_path, peer):
    ends = {"a": Cluster(running, tmp_path / peer, tested if peer == "corelog" else None),
            "b": cluster}
    one, other = ends
    name = f"mirrored-{one}{other}"
    settings = SETTINGS | {"clusters": f"{one},{other}", "topics": name, "groups": name}
    flows = []
    for source, target in ((one, other), (other, one)):
        settings |= {f"{source}.bootstrap.servers": ends[source].bootstrap,
                     f"{source}.plugin.discovery": "service_load",
                     f"{source}->{target}.enabled": "true"}
        flows.append(Flow(source, ends[source], ends[target], name))
    command = [*JAVA, MIRROR_MAKER, ends[one].properties(name, settings)]
    with Program(tmp_path / name, command) as maker:
        for step in (Flow.copied, Flow.checkpointed, Flow.changed):
            for flow in flows:
                step(flow, maker)
        expect(maker.said("ERROR org.apache.kafka.connect.mirror.Scheduler"), [], "failed tasks")


def contents(records):
    ordered = sorted(records, key=lambda record: record.partition)
    return [(it.partition, it.key, it.value, it.headers, it.timestamp) for it in ordered]


class Flow:
    """A topic and a group of the same name, in one direction. The topic's first records are gone,
    so that offsets differ in the copy."""

    def __init__(self, alias, source, target, name):
        self.alias, self.source, self.target = alias, source.helper, target
        self.name, self.copy = name, f"{alias}.{name}"
        make(self.source, name, 2)
        self.source.alter(name, retention_ms="123456789", max_message_bytes="500000")
        self.records = self.write(0)[TRIMMED:] + self.write(1)
        self.source.trim(name, TRIMMED)
        source.await_coordinator(name, name)
        self.source.call("group_alter", group=name,
                         offsets=[[name, partition, RECORDS, "", -1] for partition in (0, 1)])

    def write(self, partition):
        records = [
            Record(f"{self.alias}-{i}".encode() if i % 9 else None, b"%d" % i, partition,
                   [("h", b"%d" % i)], START_MS + i) for i in range(RECORDS)]
        self.source.produce(self.name, records, codec="lz4", idempotent=True)
        return records

    def configs(self):
        found = self.target.helper.configs(self.copy)
        return found["retention.ms"], found["max.message.bytes"]

    def copied(self, maker, configs=("123456789", "500000")):
        wanted = contents(self.records)
        maker.until(lambda: contents(self.target.read(self.copy)), wanted, self.copy)
        maker.until(self.configs, configs, f"configs of {self.copy}")

    def checkpointed(self, maker):
        maker.until(lambda: self.target.positions(self.name, self.copy, 2),
                    [RECORDS - TRIMMED, RECORDS], f"the group's offsets in {self.copy}")
        for topic in (f"{self.alias}.checkpoints.internal", f"{self.alias}.heartbeats"):
            maker.until(lambda: bool(self.target.read(topic)), True, f"records in {topic}")

    def changed(self, maker):
        self.source.alter(self.name, retention_ms="987654321", max_message_bytes=None)
        self.source.grow(self.name, 3)
        maker.until(lambda: self.target.helper.partitions(self.copy), 3, "partitions of the copy")
        self.records += self.write(2)
        self.copied(maker, ("987654321", "1048588"))
