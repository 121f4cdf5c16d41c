"""A share group and its workers, by single requests."""

import itertools
import struct

from tests.clients.differential import codec
from tests.clients.differential.batches import batch
from tests.clients.differential.connection import Connection, until
from tests.clients.suite.report import expect

GROUP_RESOURCE = 32
ACCEPT, RENEW = 1, 4
FOREVER_MS = 600_000


class Queue:
    """A topic and a share group of one name."""

    def __init__(self, broker, name, cleanup, partitions=1):
        self.broker, self.name, self.cleanup, self.partitions = broker, name, cleanup, partitions
        self.send = self.connect().send
        created = self.send("CreateTopics", 7, timeoutMs=30_000, Topics=[
            {"Name": name, "NumPartitions": partitions, "ReplicationFactor": 1}])
        self.topic = created["Topics"][0]["TopicId"]
        self.send("FindCoordinator", 6, CoordinatorKeys=[name])
        self.configure(name, "share.auto.offset.reset", "earliest")

    def connect(self):
        connection = Connection((self.broker.host, self.broker.port))
        self.cleanup.callback(lambda: connection.socket and connection.disconnect())
        return connection

    def configure(self, group, key, value):
        answer = self.send("IncrementalAlterConfigs", 1, Resources=[{
            "ResourceType": GROUP_RESOURCE, "ResourceName": group,
            "Configs": [{"Name": key, "Value": value}]}])
        expect(answer["Responses"][0]["ErrorCode"], 0, key)

    def fill(self, records, batches=1):
        """Appends batches of so many records to each partition."""
        one = batch([b"job"] * records)
        parts = [{"Index": index, "Records": one} for index in range(self.partitions)]
        for _ in range(batches):
            answer = self.send("Produce", 9, Acks=-1, TimeoutMs=30_000, TopicData=[
                {"Name": self.name, "PartitionData": parts}])
            codes = {part["ErrorCode"] for part in answer["Responses"][0]["PartitionResponses"]}
            expect(codes, {0}, "error codes of a Produce")

    def heartbeat(self, group, member, epoch):
        return self.send("ShareGroupHeartbeat", 1, GroupId=group, MemberId=member,
                         MemberEpoch=epoch, SubscribedTopicNames=[self.name])

    def join(self, member, group=None):
        """Returns a worker once its partitions are assigned, and so initialized."""
        group, epoch = group or self.name, 0

        def is_assigned():
            nonlocal epoch
            answer = self.heartbeat(group, member, epoch)
            epoch = epoch if answer["ErrorCode"] else answer["MemberEpoch"]
            return bool((answer["Assignment"] or {}).get("TopicPartitions"))

        until(is_assigned, f"the assignment of {member}")
        return Worker(self, group, member)

    def state(self, api, version, index=0, **fields):
        """Asks the share coordinator."""
        topics = [{"TopicId": self.topic, "Partitions": [{"Partition": index, **fields}]}]
        answer = self.send(api, version, GroupId=self.name, Topics=topics)
        return answer["Results"][0]["Partitions"][0]


class Worker:
    """A share session on a connection of its own."""

    def __init__(self, queue, group, member):
        self.queue, self.name = queue, {"GroupId": group, "MemberId": member}
        self.connection, self.epochs = queue.connect(), itertools.count()

    def request(self, wait_ms):
        parts = [{"PartitionIndex": index} for index in range(self.queue.partitions)]
        return self.name | {
            "ShareSessionEpoch": next(self.epochs), "MaxWaitMs": wait_ms, "MinBytes": 1,
            "MaxBytes": 1 << 20, "MaxRecords": 500, "BatchSize": 500,
            "Topics": [{"TopicId": self.queue.topic, "Partitions": parts}]}

    def poll(self, wait_ms):
        """The rows of one response."""
        answer = self.connection.send("ShareFetch", 2, **self.request(wait_ms))
        expect(answer["ErrorCode"], 0, "error code of a ShareFetch")
        return [row for topic in answer["Responses"] for row in topic["Partitions"]]

    def fetch(self, wait_ms=20_000):
        """Offsets, each with its delivery count."""
        rows = self.poll(wait_ms)
        expect([row["ErrorCode"] for row in rows if row["ErrorCode"]], [], "errors of partitions")
        return [(offset, one["DeliveryCount"]) for row in rows for one in row["AcquiredRecords"]
                for offset in range(one["FirstOffset"], one["LastOffset"] + 1)]

    def park(self):
        """Sends a fetch, and does not read its response."""
        frame = codec.request("ShareFetch", 2, self.request(FOREVER_MS))
        self.connection.socket.sendall(struct.pack(">i", len(frame)) + frame)

    def acknowledge(self, offsets, kind=ACCEPT):
        """Returns the error code."""
        batches = [{"FirstOffset": offset, "LastOffset": offset, "AcknowledgeTypes": [kind]}
                   for offset in offsets]
        parts = [{"PartitionIndex": 0, "AcknowledgementBatches": batches}]
        answer = self.connection.send(
            "ShareAcknowledge", 2, **self.name, ShareSessionEpoch=next(self.epochs),
            IsRenewAck=kind == RENEW, Topics=[{"TopicId": self.queue.topic, "Partitions": parts}])
        return answer["ErrorCode"] or answer["Responses"][0]["Partitions"][0]["ErrorCode"]
