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

import pytest

from tests.clients.differential.connection import WAIT_S, until
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.share_leader import FOREVER_MS, RENEW, Queue, Worker
from tests.cluster.logs import logged

STATE_TOPIC = "__share_group_state"
NOT_LEADER, COORDINATOR_NOT_AVAILABLE = 6, 15
WINDOW, OVERRUN, LOADS = 2_000, 4_096, 16_384

pytestmark = pytest.mark.skipif("config.getoption('reference')", reason="Corelog only")


@pytest.fixture(scope="module")
def settings():
    return {"share.coordinator.state.topic.num.partitions": 2, "offsets.topic.num.partitions": 1,
            "group.share.record.lock.duration.ms": 60_000}


@pytest.fixture
def queue(request, broker, name):
    mark = request.node.get_closest_marker("partitions")
    with contextlib.ExitStack() as cleanup:
        yield Queue(broker, name, cleanup, mark.args[0] if mark else 1)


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


@pytest.mark.parametrize("hang", HANGS)
@pytest.mark.parametrize("change", CHANGES)
def test_hung_worker(queue, change, hang):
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


@pytest.mark.parametrize("records", [100, 8_000], ids="batches-of-{}".format)
@pytest.mark.parametrize(
    "accepts", [False, True], ids=["no-acknowledgement", "every-second-record"])
def test_bad_worker(queue, accepts, records):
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


def test_memory_shortage(queue):
    """A shortage ends the wait of a fetch, and costs no record a delivery."""
    worker, found = queue.join("worker"), []

    def under_shortage(action):
        with concurrent.futures.ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as senders:
            fetch, deadline = pool.submit(worker.fetch, FOREVER_MS), time.monotonic() + WAIT_S
            action()
            while not fetch.done() and time.monotonic() < deadline:
                sender = senders.enter_context(
                    socket.create_connection((queue.broker.host, queue.broker.port)))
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
    queue.broker.flags += options
    queue.broker.start()
    queue.send = queue.connect().send
    assert segments, "the share coordinator has no segment"


# These two leave share coordinators offline, so they come last.
@pytest.mark.partitions(32)
def test_hanging_loads(queue):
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


@pytest.mark.partitions(1_000)
def test_too_many_loads(queue):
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
