"""A connection on which each request sees all that those before it have done.

Apache Kafka answers some requests before their effects can be seen. Nothing here sleeps and hopes:
it waits for something that Kafka does behind those effects.
"""

import contextlib
import socket
import struct
import time

from tests.clients.differential import codec

WAIT_S = 60
CLOSED = {"ErrorCode": "closed"}
MARK = "mark"  # a topic and a group
CHANGE_METADATA = {"CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs",
                   "IncrementalAlterConfigs", "AlterClientQuotas", "AlterPartitionReassignments"}
CHANGE_GROUPS = {"JoinGroup", "SyncGroup", "LeaveGroup", "DeleteShareGroupOffsets"}
END_TRANSACTIONS = {"EndTxn", "InitProducerId"}


class Connection:
    def __init__(self, address):
        self.address, self.socket = address, None
        self.marks = 0
        self.metadata_changed = self.groups_changed = False

    def exchange(self, api, version, frame):
        if self.socket is None:
            self.socket = socket.create_connection(self.address, timeout=WAIT_S)
        with contextlib.suppress(ConnectionError), self.socket.makefile("rb") as source:
            self.socket.sendall(struct.pack(">i", len(frame)) + frame)
            if size := source.read(4):
                return codec.answer(api, version, source.read(int.from_bytes(size, "big")))
        self.disconnect()
        return CLOSED

    def disconnect(self):
        self.socket.close()
        self.socket = None

    def send(self, api, version, **fields):
        """Waits for nothing but the answer."""
        return self.exchange(api, version, codec.request(api, version, fields))

    def call(self, api, version, **fields):
        if self.metadata_changed and api not in CHANGE_METADATA:
            self.settle_metadata()
        if self.groups_changed and api not in CHANGE_GROUPS:
            self.settle_groups()
        answer = self.send(api, version, **fields)
        self.metadata_changed |= api in CHANGE_METADATA
        self.groups_changed |= api in CHANGE_GROUPS
        if api in END_TRANSACTIONS and fields.get("TransactionalId"):
            self.settle_transaction(fields["TransactionalId"])
        return answer

    def settle_metadata(self):
        """Kafka shows a change first and acts on it then, before it shows the next: so, twice."""
        topic = dict(ResourceType=2, ResourceName=MARK)
        key = "delete.retention.ms"

        def shown():
            resources = [topic | {"ConfigurationKeys": [key]}]
            answer = self.send("DescribeConfigs", 4, Resources=resources)
            return [config["Value"] for config in answer["Results"][0]["Configs"]]

        for _ in range(2):
            self.marks += 1
            configs = [dict(Name=key, Value=str(self.marks))]
            self.send("IncrementalAlterConfigs", 1, Resources=[topic | {"Configs": configs}])
            until(lambda: shown() == [str(self.marks)], "a change of the metadata")
        self.metadata_changed = False

    def settle_groups(self):
        """All groups share a partition: a commit is answered when all before it can be read."""
        def committed():
            topics = [dict(Name=MARK, Partitions=[{}])]
            answer = self.send("OffsetCommit", 9, GroupId=MARK, Topics=topics)
            return answer["Topics"][0]["Partitions"][0]["ErrorCode"] == 0

        until(committed, "the coordinator of groups")
        self.groups_changed = False

    def settle_transaction(self, name):
        def ended():
            answer = self.send("DescribeTransactions", 0, TransactionalIds=[name])
            return not answer["TransactionStates"][0]["TransactionState"].startswith("Prepare")

        until(ended, "the markers of a transaction")


def until(holds, what):
    deadline = time.monotonic() + WAIT_S
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain for {what}")
        time.sleep(0.002)
