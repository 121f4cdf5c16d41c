"""The faults of a queue's workers, leaders, coordinators and files."""

import collections
import contextlib
import functools
import json
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import AcknowledgeType, Producer, ShareConsumer

from tests.clients.python.protocol import Unsupported
from tests.clients.suite.report import say

from .. import replicas
from ..admin import GROUP, LATEST, PATIENCE_S, ask, list_offsets, partitions, require, until
from ..client import INDEXES, client_settings
from ..commands import corelog, lines
from ..launch import CORELOG
from ..nodes import CorelogBroker, Node, kill_together
from ..plans import staged
from ..queue_stage import QUEUE_SETTINGS, QueueStage
from ..queues import Queue
from ..stage import Stage

STATE_TOPIC = "__share_group_state"
# With Java brokers, each of the three roles meets the other implementation.
ARRANGED = ("combined", "corelog-leads", "java-leads")
FILLER = b"-1"
JOBS_PER_KILL, MAX_KILLS = 500, 10
RARE_S = 2

queued = functools.partial(staged, "queue", *ARRANGED, kind=QueueStage, is_loaded=False,
                           is_isolated=False, settings=QUEUE_SETTINGS)
ONE_WORKER = staged("one-worker", "combined", is_loaded=False, is_isolated=False,
                    settings=QUEUE_SETTINGS)


@queued(quick="combined")
def test_kill_workers(stage: QueueStage) -> None:
    for worker in stage.queue.workers:
        worker.kill()


def lose(stage: QueueStage, choose: Callable[[QueueStage], Node],
         end: Callable[[Node], None] = Node.kill) -> None:
    """The queue must make progress without the node."""
    time.sleep(stage.chance.random())
    node = choose(stage)
    stage.note(f"{end.__name__}: {node}")
    end(node)
    stage.queue.await_progress()
    node.start()


def leader(stage: QueueStage) -> Node:
    return stage.cluster.broker(1)


def share_coordinator(stage: QueueStage) -> Node:
    """If possible one that is not the leader, which must then find the successor."""
    return max(stage.queue.share_coordinators(), key=lambda node: node.id)


@queued(quick="combined")
def test_kill_leader(stage: QueueStage) -> None:
    lose(stage, leader)


@queued()
def test_stop_leader(stage: QueueStage) -> None:
    lose(stage, leader, Node.stop)


@queued()
def test_kill_share_coordinator(stage: QueueStage) -> None:
    lose(stage, share_coordinator)


@queued()
def test_kill_group_coordinator(stage: QueueStage) -> None:
    lose(stage, lambda it: it.admin.coordinator(it.queue.name, GROUP))


@queued()
def test_kill_all(stage: QueueStage) -> None:
    if stage.cluster.admits_java:
        raise Unsupported("a killed Java broker may have lost records")
    kill_together(stage.cluster.brokers)
    stage.cluster.start_all(stage.cluster.brokers)


@queued()
def test_reassignment(stage: QueueStage) -> None:
    """The queue and its state each leave their leaders altogether, and return."""
    for topic in (stage.queue.name, STATE_TOPIC):
        before = [one.replicas for one in partitions(stage.admin.any_broker(), topic)]
        for target in ([ids[1:] for ids in before], before):
            stage.admin.reassign(topic, target)
            stage.admin.settle()
            stage.queue.await_progress()


def need_corelog(node: Node) -> None:
    if not isinstance(node, CorelogBroker):
        raise Unsupported(f"{node} is no Corelog broker")


@queued(quick="combined")
def test_pin(stage: QueueStage) -> None:
    """Each log passes to another shard of its leader, with no new leader epoch."""
    cores = str(CORELOG["cores"]).split(",")
    if len(cores) < 2 or not stage.cluster.has_own_controllers:
        raise Unsupported("a pin needs two cores, and Corelog's controllers")
    for change in (*(f"pinned.cores={core}" for core in cores), "--unset pinned.cores"):
        corelog(stage, f"config set topic {stage.queue.name} {change}")
        stage.queue.await_progress()


@queued()
def test_compaction(stage: QueueStage) -> None:
    """Compaction leaves gaps among records that are finished, released or not yet delivered."""
    queue = Queue(stage.admin, "compacted", cleanup_policy="compact", segment_ms=1000,
                  min_cleanable_dirty_ratio=0.01, min_compaction_lag_ms=0)
    filler = Producer(client_settings(stage.cluster, "filler") | {"enable.idempotence": True})

    def overwrite() -> list[int]:
        offsets: list[int] = []
        for index in INDEXES:
            filler.produce(queue.name, b"", FILLER, index,
                           on_delivery=lambda _, one: offsets.append(one.offset()))
            assert filler.flush(PATIENCE_S) == 0, f"{queue.name} acknowledges no record"
        return offsets

    def require_gap(offset: int) -> None:
        overwrite()
        parts = [{"partition": 0, "fetch_offset": offset, "partition_max_bytes": 1}]
        response = ask(leader(stage), "Fetch", 11, replica_id=-1, max_bytes=1, session_epoch=-1,
                       topics=[{"topic": queue.name, "partitions": parts}])
        batches = list(replicas.parse(bytes(response.responses[0].partitions[0].records), True))
        require(batches and offset not in dict(batches[0].records), f"offset {offset} exists")

    try:
        queue.start()
        for is_paused in (False, True):
            queue.await_progress()
            queue.pause(is_paused)
            first = overwrite()[0]
            until(lambda first=first: require_gap(first))
        leader(stage).stop()
        leader(stage).start()
        stage.admin.settle()
        queue.pause(False)
        queue.finish()
    finally:
        queue.close()
    stage.admin.delete(queue.name)


def damage_batch(stage: QueueStage, node: Node, topic: str, index: int, offset: int) -> None:
    """Changes the last byte of the batch with that offset, on a stopped node."""
    folder = node.data / "topics" / stage.queue.topic_id(topic) / str(index)
    for path in sorted(folder.glob("*.log")):
        data, at = bytearray(path.read_bytes()), 0
        while at + replicas.HEADER.size <= len(data):
            base, length, *_ = header = replicas.HEADER.unpack_from(data, at)
            at += replicas.LENGTH_END + length
            if length <= 0:
                break
            if base + header[6] >= offset:
                data[at - 1] ^= 0xFF
                path.write_bytes(data)
                stage.note(f"damaged offset {base} of {topic}-{index} on {node}")
                return
    raise AssertionError(f"{folder} has no offset {offset}")


@queued()
@pytest.mark.parametrize("is_state", [False, True], ids=["records", "state"])
def test_damage(stage: QueueStage, is_state: bool) -> None:
    """A leader returns with damage in records that it must deliver, or in state that it loads."""
    queue = stage.queue
    topic = STATE_TOPIC if is_state else queue.name
    queue.pause(True)
    ends = {one: until(lambda one=one: replicas.high_watermark(
        stage.cluster.broker(one.leader), one)) for one in stage.admin.settle()
        if one.topic == topic}
    partition = max(ends, key=ends.__getitem__)
    node = stage.cluster.broker(partition.leader)
    try:
        need_corelog(node)
        queue.writer.await_progress()
        queue.writer.await_progress()
        node.stop()
        damage_batch(stage, node, topic, partition.index, ends[partition] - is_state)
        stage.expect_errors(node, "damage")
        node.start()
        if not is_state:
            stage.admin.settle()
    finally:
        queue.pause(False)
    stage.admin.settle()
    queue.await_progress()
    until(lambda: require_sound(stage, topic))


def require_sound(stage: QueueStage, topic: str) -> None:
    try:
        corelog(stage, f"cluster verify {topic}")
    except AssertionError as failure:
        require(False, str(failure))


def open_worker(stage: Stage, name: str, *configs: str, wait_ms: int = 500) -> ShareConsumer:
    """The only worker of a new queue of one partition, which broker 1 leads."""
    stage.admin.create(name, [(1, 2, 3)], min_insync_replicas=2)
    corelog(stage, f"config set group {name} share.auto.offset.reset=earliest {' '.join(configs)}")
    worker = ShareConsumer(client_settings(stage.cluster, name) | {
        "group.id": name, "share.acknowledgement.mode": "explicit", "fetch.wait.max.ms": wait_ms})
    worker.subscribe([name])
    return worker


def work(worker: ShareConsumer, verdict: AcknowledgeType, seconds: float) -> list[int]:
    """The jobs of one poll."""
    records = [one for one in worker.poll(seconds) if not one.error()]
    for one in records:
        worker.acknowledge(one, verdict)
    if records:
        worker.commit_sync(PATIENCE_S)
    return [int(one.value()) for one in records]


@ONE_WORKER
def test_rare_polls(stage: Stage) -> None:
    """A worker polls for 10 ms every 2 s, and the share coordinator pauses during each poll."""
    coordinator = stage.cluster.broker(2)

    def require_job(job: int) -> None:
        coordinator.send(signal.SIGSTOP)
        polling = pool.submit(work, worker, AcknowledgeType.ACCEPT, 0.01)
        time.sleep(0.4)
        coordinator.send(signal.SIGCONT)
        require(job in polling.result(), f"job {job} is not delivered")

    worker = open_worker(stage, "rare", wait_ms=0)
    with contextlib.closing(worker), ThreadPoolExecutor() as pool:
        for job in range(4):
            corelog(stage, "produce rare", given=f"{job}\n")
            time.sleep(RARE_S)
            until(lambda job=job: require_job(job), pause_s=RARE_S)
            if job == 0:
                stage.admin.reassign(STATE_TOPIC, [(2, 3, 1)] * 3)
                stage.admin.settle()


@ONE_WORKER
def test_redrive(stage: Stage) -> None:
    """The leader is killed while it writes letters, until its successor repeats some of them."""
    node, jobs, letters = stage.cluster.broker(1), 0, 0
    stage.admin.create("dlq.jobs", [(2, 3)], errors_deadletterqueue_group_enable="true",
                       max_message_bytes=10_000)

    def count_letters() -> int:
        return list_offsets(stage.cluster.broker(2), "dlq.jobs", [0], LATEST)[0]

    def kill_at_next_letter() -> None:
        until(lambda: require(count_letters() > letters, "no letter is written"), pause_s=0.002)
        node.kill()

    def require_drained() -> None:
        work(worker, AcknowledgeType.REJECT, 1)
        row, = json.loads(corelog(stage, "group describe jobs -o json"))["partitions"]
        require(count_letters() >= jobs and row["depth"] == 0, f"the queue is {row}")

    worker = open_worker(stage, "jobs", "errors.deadletterqueue.topic.name=dlq.jobs")
    with contextlib.closing(worker), ThreadPoolExecutor() as pool:
        while letters == jobs:
            assert jobs < MAX_KILLS * JOBS_PER_KILL, "no kill has repeated a letter"
            corelog(stage, "produce jobs", given=lines(range(jobs, jobs + JOBS_PER_KILL)))
            jobs += JOBS_PER_KILL
            killing = pool.submit(kill_at_next_letter)
            while not killing.done():
                work(worker, AcknowledgeType.REJECT, 0.2)
            killing.result()
            stage.admin.await_partitions("jobs", lambda one: one.leader in (2, 3))
            node.start()
            stage.admin.settle()
            until(require_drained)
            letters = until(count_letters)
    say(f"{stage.name}: {letters} letters for {jobs} jobs")
    for expected in (({"jobs": jobs}, letters - jobs), ({}, 0)):
        done = json.loads(corelog(stage, "group redrive jobs -o json"))
        assert (done["sent"], done["duplicate"]) == expected, f"{done}, not {expected}"
    sent = collections.Counter(map(int, corelog(stage, f"consume jobs --from {jobs}").split()))
    assert sent == collections.Counter(range(jobs)), f"the jobs were sent so often: {sent}"
