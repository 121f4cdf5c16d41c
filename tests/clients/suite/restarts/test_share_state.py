"""The share coordinator, by single requests: its states outlive pruning and kill -9, and go with
their topic."""

import pytest

from tests.clients.differential.connection import Connection, until
from tests.clients.suite.report import expect

STATE_TOPIC = "__share_group_state"
SHARE, EARLIEST, LATEST = 2, -2, -1
ACKNOWLEDGED = 2
INVALID_REQUEST, FENCED_LEADER_EPOCH = 42, 74
WRITES = 100

pytestmark = pytest.mark.skipif("config.getoption('reference')", reason="Corelog only")


@pytest.fixture(scope="module")
def settings():
    return {"share.coordinator.state.topic.num.partitions": 1,
            "share.coordinator.snapshot.update.records.per.snapshot": 10,
            "share.coordinator.state.topic.prune.interval.ms": 200,
            "share.coordinator.cold.partition.snapshot.interval.ms": 200}


def accepted(offset):
    return [{"FirstOffset": offset, "LastOffset": offset, "DeliveryState": ACKNOWLEDGED,
             "DeliveryCount": 1}]


def test_pruned_and_killed(broker):
    """Partition 0 is busy. Partition 1 is cold, so only a new snapshot lets the log start move."""
    connection = Connection((broker.host, broker.port))
    created = connection.send("CreateTopics", 7, timeoutMs=30_000, Topics=[
        {"Name": "share-state", "NumPartitions": 2, "ReplicationFactor": 1}])
    topic = created["Topics"][0]["TopicId"]

    def ask(api, version, index, **fields):
        topics = [{"TopicId": topic, "Partitions": [{"Partition": index, **fields}]}]
        answer = connection.send(api, version, GroupId="g", Topics=topics)
        return answer["Results"][0]["Partitions"][0]

    def offset(bound):
        parts = [{"PartitionIndex": 0, "Timestamp": bound}]
        answer = connection.send("ListOffsets", 7, ReplicaId=-1, Topics=[
            {"Name": STATE_TOPIC, "Partitions": parts}])
        return answer["Topics"][0]["Partitions"][0]["Offset"]

    found = connection.send("FindCoordinator", 6, KeyType=SHARE,
                            CoordinatorKeys=[f"g:{'A' * 22}:0", "g"])
    expect([one["ErrorCode"] for one in found["Coordinators"]], [0, INVALID_REQUEST], "keys")
    for index, writes in ((1, 1), (0, WRITES)):
        results = [ask("InitializeShareGroupState", 0, index, StateEpoch=1, StartOffset=-1),
                   ask("ReadShareGroupState", 0, index, LeaderEpoch=3)]
        results += [ask("WriteShareGroupState", 1, index, StateEpoch=1, LeaderEpoch=3,
                        StartOffset=2 * at, StateBatches=accepted(2 * at + 1))
                    for at in range(writes)]
        expect({result["ErrorCode"] for result in results}, {0}, "error codes")
    until(lambda: offset(EARLIEST) >= WRITES, "the log is pruned")
    broker.kill()
    broker.start()
    connection = Connection((broker.host, broker.port))
    for index, start in ((1, 0), (0, 2 * WRITES - 2)):
        fenced = ask("ReadShareGroupState", 0, index, LeaderEpoch=2)
        expect(fenced["ErrorCode"], FENCED_LEADER_EPOCH, "an earlier leader")
        state = ask("ReadShareGroupState", 0, index, LeaderEpoch=3)
        expect((state["StateEpoch"], state["StartOffset"], state["StateBatches"]),
               (1, start, accepted(start + 1)), f"the state of partition {index}")
    connection.send("DeleteTopics", 6, TimeoutMs=30_000, Topics=[{"Name": "share-state"}])
    until(lambda: offset(EARLIEST) == offset(LATEST) - 1, "only a tombstone is left")
