"""Kafka's command line tools that are about replicas, leaders and the quorum of the metadata."""

import json
import re
import tempfile

from tests.clients.suite.report import expect
from tests.clients.suite.scenarios import make
from tests.clients.suite.tools import REASSIGN, TOPICS, contains, refusal

LEADER_ELECTION = "org.apache.kafka.tools.LeaderElectionCommand"
METADATA_QUORUM = "org.apache.kafka.tools.MetadataQuorumCommand"


def test_kafka_leader_election(tools, helper, topic):
    """Every partition has the leader that it should have."""
    make(helper, topic, 2)
    for kind in ("preferred", "unclean"):
        found = tools.run(LEADER_ELECTION, "--election-type", kind, "--topic", topic,
                          "--partition", "1")
        contains(found, f"Valid replica already elected for partitions {topic}-1")
    tools.run(LEADER_ELECTION, "--election-type", "preferred", "--all-topic-partitions")
    contains(refusal(tools.run, LEADER_ELECTION, "--election-type", "preferred", "--topic", topic,
                     "--partition", "9"), "UnknownTopicOrPartitionException")


def test_kafka_reassign_partitions(tools, helper, topic):
    """A partition can be told to stay where it is, and not to go where nobody is."""
    make(helper, topic)
    contains(tools.run(REASSIGN, "--list"), "No partition reassignments found.")
    described = tools.run(TOPICS, "--describe", "--topic", topic)
    brokers = [int(one) for one in re.search(r"Replicas: (\S+)", described)[1].split(",")]
    for replicas, refused in ((brokers, None), ([max(brokers) + 1], "broker")):
        with tempfile.NamedTemporaryFile("w", suffix=".json") as wanted:
            partition = {"topic": topic, "partition": 0, "replicas": replicas}
            json.dump({"partitions": [partition], "version": 1}, wanted)
            wanted.flush()
            file = ("--reassignment-json-file", wanted.name)
            if refused:
                contains(refusal(tools.run, REASSIGN, "--execute", *file), refused)
                continue
            contains(tools.run(REASSIGN, "--execute", *file),
                     f"Successfully started partition reassignment for {topic}-0")
            contains(tools.run(REASSIGN, "--verify", "--preserve-throttles", *file),
                     f"Reassignment of partition {topic}-0 is completed.")


def status(tools):
    found = tools.run(METADATA_QUORUM, "describe", "--status")
    return dict(re.findall(r"^(\w+):\s+(.*)$", found, re.MULTILINE))


def test_kafka_metadata_quorum(tools, helper, topic):
    """One voter that follows itself without delay. The brokers of a cluster are observers."""
    before = status(tools)
    make(helper, topic)
    after = status(tools)
    expect(int(after["HighWatermark"]) > int(before["HighWatermark"]), True, "more metadata")
    expect((after["MaxFollowerLag"], after["LeaderEpoch"]), ("0", before["LeaderEpoch"]),
           "lag and epoch")
    contains(after["CurrentVoters"], f'"id": {after["LeaderId"]}')
    replication = tools.run(METADATA_QUORUM, "describe", "--replication")
    [_, row, *others] = replication.strip().splitlines()
    observers = helper.replication if helper.replication > 1 else 0
    expect([other.split()[-1] for other in others], ["Observer"] * observers, "other replicas")
    expect((row.split()[0], row.split()[-1]), (after["LeaderId"], "Leader"), "replication")
