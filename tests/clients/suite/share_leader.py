"""The leader of share-partitions, by single requests: workers that hang or misbehave, a share
coordinator that is offline, and a shortage of memory. No stock client can be told to do that."""

import base64
import collections
import concurrent.futures
import contextlib
import functools
import itertools
import os
import socket
import struct
import time

from tests.clients.differential import codec
from tests.clients.differential.batches import batch
from tests.clients.differential.connection import WAIT_S, Connection, until
from tests.clients.suite.report import eventually, expect, side_by_side
from tests.cluster.logs import logged

PREFIX = "share-leader"
SETTINGS = ("share.coordinator.state.topic.num.partitions=2", "offsets.topic.num.partitions=1",
            "group.share.record.lock.duration.ms=60000")
STATE_TOPIC = "__share_group_state"
GROUP_RESOURCE = 32
ACCEPT, RENEW = 1, 4
NOT_LEADER, COORDINATOR_NOT_AVAILABLE = 6, 15
WINDOW, OVERRUN, LOADS = 2_000, 4_096, 16_384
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
        connection = Connection(self.broker.address)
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


def first_deliveries(start, end):
    return [(offset, 1) for offset in range(start, end)]


def reset(queue):
    answer = queue.send("AlterShareGroupOffsets", 0, GroupId=queue.name, Topics=[
        {"TopicName": queue.name, "Partitions": [{"PartitionIndex": 0, "StartOffset": 1}]}])
    expect(answer["ErrorCode"], 0, "error code of the reset")
    return 1


def delete_offsets(queue):
    answer = queue.send("DeleteShareGroupOffsets", 0, GroupId=queue.name,
                        Topics=[{"TopicName": queue.name}])
    expect(answer["ErrorCode"], 0, "error code of the deletion")
    return 0


def delete_group(queue):
    answer = queue.send("DeleteGroups", 2, GroupsNames=[queue.name])
    expect(answer["Results"][0]["ErrorCode"], 0, "error code of the deletion")
    return 0


def same_epoch(queue, start=-1):
    """What Kafka's group coordinator can do for a group that is deleted and created again."""
    epoch = queue.state("ReadShareGroupStateSummary", 1)["StateEpoch"]
    results = [queue.state("DeleteShareGroupState", 0),
               queue.state("InitializeShareGroupState", 0, StateEpoch=epoch, StartOffset=start)]
    expect([result["ErrorCode"] for result in results], [0, 0], "error codes")
    return max(start, 0)


def same_epoch_and_start(queue):
    return same_epoch(queue, start=4)


# Each returns the new start offset.
CHANGES = (reset, delete_offsets, delete_group, same_epoch, same_epoch_and_start)
HANGS = ("holds", "parks", "acknowledges", "expires", "disconnects", "new-session", "same-session")


def hung_worker(queue, change, hang):
    """A worker leaves its group, but keeps its session and some locks while the state changes."""
    queue.fill(10)
    hung = queue.join("hung")
    expect(hung.fetch(), first_deliveries(0, 10), "deliveries")
    expect(hung.acknowledge([0, 1, 2, 3, 6]), 0, "error code of the acceptance")
    if hang == "parks":
        hung.park()
    elif hang == "expires":
        queue.configure(queue.name, "share.record.lock.duration.ms", "1000")
        expect(hung.acknowledge([4, 5], RENEW), 0, "error code of the renewal")
    expect(queue.heartbeat(queue.name, "hung", -1)["ErrorCode"], 0, "error code of leaving")
    start = change(queue)
    worker = queue.join("hung" if hang.endswith("session") else "new")
    # The leader trusts a member for 1 s after its call, and the state for 50 ms after a write.
    time.sleep({"expires": 1.2, "same-session": 1.0, "holds": 0, "new-session": 0}.get(hang, 0.05))
    if hang == "acknowledges":
        expect(hung.acknowledge([4, 5]), NOT_LEADER, "error code of the late acceptance")
    elif hang == "disconnects":
        hung.connection.disconnect()
        time.sleep(0.05)
    elif hang == "same-session":
        worker = hung
    expect(worker.fetch(), first_deliveries(start, 10), "deliveries of the new state")


def bad_worker(queue, accepts, records):
    """It gets one window of offsets and no more, while another group takes all records."""
    total = 8_000
    queue.fill(records, total // records)
    bad, held = queue.join("bad"), []
    limit = WINDOW if records < WINDOW else WINDOW + OVERRUN
    while len(held) < limit:
        found = bad.fetch()
        assert found, f"no record follows the first {len(held)}"
        held += found
        if accepts:
            expect(bad.acknowledge(offset for offset, _ in found if offset % 2), 0, "error code")
    expect(held, first_deliveries(0, limit), "offsets in flight")
    expect(bad.fetch(wait_ms=100), [], "deliveries past the window")
    stored = queue.state("ReadShareGroupState", 0, LeaderEpoch=0)
    expect((stored["StartOffset"], len(stored["StateBatches"])), (0, limit // 2 * accepts),
           "the stored start offset and ranges")
    bad.park()
    other = f"{queue.name}-other"
    queue.configure(other, "share.auto.offset.reset", "earliest")
    good, taken = queue.join("good", other), []
    while len(taken) < total:
        found = good.fetch()
        assert found, f"the other group gets no record after {len(taken)}"
        expect(good.acknowledge(offset for offset, _ in found), 0, "error code")
        taken += found
    expect(taken, first_deliveries(0, total), "deliveries of the other group")


def memory_shortage(queue):
    """A shortage ends the wait of a fetch, and costs no record a delivery."""
    worker, found = queue.join("worker"), []

    def under_shortage(action):
        with concurrent.futures.ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as senders:
            fetch, deadline = pool.submit(worker.fetch, FOREVER_MS), time.monotonic() + WAIT_S
            action()
            while not fetch.done() and time.monotonic() < deadline:
                sender = senders.enter_context(socket.create_connection(queue.broker.address))
                sender.settimeout(0.05)
                with contextlib.suppress(OSError):  # a request that never ends
                    sender.sendall(struct.pack(">i", 4 << 20) + bytes((4 << 20) - 1))
                concurrent.futures.wait([fetch], 0.01)
            return fetch.result()

    expect(under_shortage(lambda: None), [], "deliveries of an empty queue")
    for _ in range(5):
        found += under_shortage(lambda: queue.fill(1))
    while len(found) < 5:
        found += worker.fetch()
    expect(found, first_deliveries(0, 5), "deliveries")


def restart_without(queue, coordinator, *options):
    """The state topic's partitions that match a pattern lose their segments, and so are offline."""
    found = queue.send("Metadata", 12, Topics=[{"Name": STATE_TOPIC}])["Topics"][0]["TopicId"]
    topic = base64.urlsafe_b64encode(found.bytes).decode().rstrip("=")
    queue.broker.stop()
    segments = list(queue.broker.data.rglob(f"topics/{topic}/{coordinator}/*.log"))
    for segment in segments:
        segment.unlink()
    queue.broker.command += options
    queue.broker.start()
    queue.send = queue.connect().send
    assert segments, "the share coordinator has no segment"


def hanging_loads(queue):
    """A fetch has the records of all other partitions, on every shard, before those loads fail."""
    queue.join("first")
    restart_without(queue, 0)
    summary = functools.partial(queue.state, "ReadShareGroupStateSummary", 1)
    indexes = range(queue.partitions)
    until(lambda: any(summary(index)["ErrorCode"] == 0 for index in indexes), "a coordinator")
    left = {index for index in indexes if summary(index)["ErrorCode"] == 0}
    assert len(left) < queue.partitions, "no share coordinator is offline"
    worker = Worker(queue, queue.name, "worker")
    worker.poll(0)

    def served():
        queue.fill(1)
        rows = worker.poll(20_000)
        return ({row["PartitionIndex"] for row in rows if row["AcquiredRecords"]},
                [row["ErrorCode"] for row in rows if row["ErrorCode"]])

    eventually(served, (left, []), "partitions with records, and errors", wait_s=30)


def too_many_loads(queue):
    """With every share coordinator offline, a shard refuses the loads above its limit."""
    Worker(queue, queue.name, "first").poll(0)  # creates the state topic
    for index in range(32):  # a segment for each coordinator that is online
        queue.state("InitializeShareGroupState", 0, index)
    restart_without(queue, "*", "--cores", str(min(os.sched_getaffinity(0))))
    codes, groups = collections.Counter(), itertools.count()

    def is_refused():
        rows = Worker(queue, f"group-{next(groups)}", "worker").poll(0)
        codes.update(row["ErrorCode"] for row in rows)
        return 'limit="coordinator-backlog"' in logged(queue.broker.log) and len(codes) > 1

    until(is_refused, "a refusal")
    expect(set(codes), {0, COORDINATOR_NOT_AVAILABLE}, "error codes")
    assert codes[0] >= LOADS, f"only {codes[0]} loads were admitted"


def tests():
    """Names, each with its body and its topic's partitions. The last three run alone."""
    for change, hang in itertools.product(CHANGES, HANGS):
        name = f"{change.__name__.replace('_', '-')}/{hang}"
        yield name, functools.partial(hung_worker, change=change, hang=hang), 1
    for (kind, accepts), records in itertools.product(
            (("no-acknowledgement", False), ("every-second-record", True)), (100, 8_000)):
        name = f"{kind}/batches-of-{records}"
        yield name, functools.partial(bad_worker, accepts=accepts, records=records), 1
    yield "memory-shortage", memory_shortage, 1
    yield "hanging-loads", hanging_loads, 32
    yield "too-many-loads", too_many_loads, 1_000


NAMES = [f"{PREFIX}/{name}" for name, _, _ in tests()]


def run_all(report, broker):
    def attempt(name, body, partitions):
        with contextlib.ExitStack() as cleanup:
            body(Queue(broker, name.replace("/", "."), cleanup, partitions))

    runs = [functools.partial(report.test, f"{PREFIX}/{test[0]}", functools.partial(attempt, *test))
            for test in tests()]
    side_by_side(runs[:-3])
    for run in runs[-3:]:
        run()
