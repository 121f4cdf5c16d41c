"""Corelog's commands and metrics, while brokers and the controller fail."""

import contextlib
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from confluent_kafka import Producer

from ..admin import GROUP, TRANSACTION, partitions, require, until
from ..commands import COMMAND_S, MANAGER, ask, command, corelog, lines, require_output
from ..faults import hosts
from ..launch import ARRANGEMENTS
from ..machine import Link
from ..nodes import CorelogBroker, Node, scrape
from ..plans import staged
from ..stage import Stage

REPLICATION = "kafka_server_brokertopicmetrics_replicationbytes"

operating = partial(staged, "operating", is_loaded=False, is_isolated=False)
CUT_OFF = staged("cut-off", *ARRANGEMENTS, is_loaded=False)


def await_metrics(node: Node, expected: dict[str, float | None]) -> None:
    """None stands for an absent series."""
    def attempt() -> None:
        scraped = scrape(node)
        found = {name: scraped.get(name) for name in expected}
        require(found == expected, f"{node} has {found}, not {expected}")

    until(attempt)


def await_advice(stage: Stage, node: Node, *parts: str) -> None:
    assert isinstance(node, CorelogBroker)
    words = [str(stage.cluster.binary), "status", "--since-start", "--http", node.http_address]

    def attempt() -> None:
        page = subprocess.run(words, text=True, capture_output=True, check=False).stdout
        require(all(part in page for part in parts), f"{parts} are not all in {page}")

    until(attempt)


@operating("corelog")
def test_metrics(stage: Stage) -> None:
    """Broker 1 leads `watched`, and the coordinator of the group has no replica of `remote`."""
    first, second, third = stage.cluster.brokers
    stage.admin.create("watched", [(1, 2, 3)], min_insync_replicas=3)
    corelog(stage, "produce watched", given=lines(range(5)))
    labels = "{topic=watched,partition=0}"
    end, size = f"kafka_topic_partition_current_offset{labels}", f"kafka_log_log_size{labels}"
    await_metrics(first, {
        end: 5, f"{MANAGER}leadercount": 1, f"{MANAGER}atminisrpartitioncount": 1,
        "kafka_brokers": 3, "corelog_controller_connected": 1, "corelog_lag_complete": 1,
        "kafka_controller_kafkacontroller_activecontrollercount": None})
    stored = scrape(first)[size]
    await_metrics(first, {f"{REPLICATION}out_total": 2 * stored})
    await_metrics(second, {end: None, size: stored, f"{REPLICATION}in_total": stored,
                           f"{MANAGER}leadercount": 0, f"{MANAGER}partitioncount": 1})

    coordinator = stage.admin.coordinator("lagging", GROUP)
    stage.admin.settle()
    other = next(node for node in stage.cluster.brokers if node is not coordinator)
    for topic, replicas in {"remote": (other.id,), "followed": (other.id, coordinator.id)}.items():
        stage.admin.create(topic, [replicas])
        corelog(stage, f"produce {topic} --timestamp @-1h", given=lines(range(7)))
        corelog(stage, f"group reset lagging --topic {topic} --to 3")
        lag = f"{{group=lagging,topic={topic},partition=0}}"
        await_metrics(coordinator, {f"corelog_group_partition_lag_records{lag}": 4,
                                    "corelog_lag_complete": 1})
        assert scrape(coordinator)[f"corelog_group_partition_lag_seconds{lag}"] >= 3600
        await_metrics(other, {f"corelog_group_partition_lag_records{lag}": None})
        stage.admin.delete(topic)

    third.stop()
    await_metrics(first, {f"kafka_cluster_partition_underreplicated{labels}": 1,
                          f"{MANAGER}underminisrpartitioncount": 1, "kafka_brokers": 2})
    await_advice(stage, first, "under min.insync.replicas", "under-replicated, such as",
                 "broker 3 is fenced")
    row, = ask(stage, "topic describe watched", third)["partitions"]
    assert (row["offline_replicas"], row["eligible_leaders"]) == ([3], [3]), row
    assert [one["lag"] for one in row["followers"]] == [0, None], row
    stage.admin.create("moving", [(1,)])
    stage.admin.reassign("moving", [(1, 3)])
    await_metrics(first, {f"{MANAGER}reassigningpartitions": 1})
    assert [one["core"] is None for one in row["cores"]] == [
        broker == 3 for broker in row["replicas"]], row
    assert "+3" in corelog(stage, "topic describe moving").splitlines()[3].split()
    third.start()
    await_metrics(first, {f"{MANAGER}underreplicatedpartitions": 0,
                          f"{MANAGER}reassigningpartitions": 0})
    assert scrape(first)[f"{MANAGER}isrexpands_total"] > 0


@operating(*ARRANGEMENTS)
def test_sequences(stage: Stage) -> None:
    """Each command finds the change of the one before it at another broker."""
    brokers = stage.cluster.brokers
    for turn in range(len(brokers)):
        one, two, three = brokers[turn:] + brokers[:turn]
        corelog(stage, "topic create chain --partitions 2", one)
        assert "chain" in corelog(stage, "topic list", two)
        corelog(stage, "topic grow chain --partitions 4", three)
        corelog(stage, "produce chain -p 3", one, given=lines(range(5)))
        corelog(stage, "topic alter chain --config retention.ms=1d", two)
        assert "= 86400000" in corelog(stage, "config get topic chain", three)
        corelog(stage, f"config set broker all message.max.bytes={2_000_000 + turn}", one)
        assert f"= {2_000_000 + turn}" in corelog(stage, "config get broker all", two)
        corelog(stage, "topic delete-records chain --before 2 --partition 3", two)
        assert corelog(stage, "consume chain", three) == lines(range(2, 5))
        corelog(stage, "topic retention chain", one)
        corelog(stage, "topic delete chain", three)
        assert "chain" not in corelog(stage, "topic list", one)


@operating(*ARRANGEMENTS)
def test_records(stage: Stage) -> None:
    """Two leaders in turn are killed under one producer and one consumer."""
    stage.admin.create("stream", [(1, 2, 3)], min_insync_replicas=2)
    follow, over, sent = Follow(stage, "stream"), threading.Event(), [0]
    producer = subprocess.Popen(command(stage, "produce stream"), text=True, stdin=subprocess.PIPE,
                                stdout=subprocess.DEVNULL)

    def feed() -> None:
        assert producer.stdin is not None
        with producer.stdin as pipe:
            while not over.wait(0.002):
                pipe.write(lines(range(sent[0], sent[0] + 5)))
                pipe.flush()
                sent[0] += 5

    feeder = threading.Thread(target=feed)
    feeder.start()
    try:
        until(lambda: require_output(stage, "consume stream -n 3", lines(range(3))))
        for _ in range(2):
            time.sleep(1)
            partition, = stage.admin.await_partitions("stream", lambda one: len(one.isr) == 3)
            leader = stage.cluster.broker(partition.leader)
            leader.kill()
            assert corelog(stage, "consume stream -n 3", leader) == lines(range(3))
            leader.start()
        over.set()
        assert producer.wait(COMMAND_S) == 0, "the producer has failed"
        assert corelog(stage, "consume stream") == lines(range(sent[0])), "the records differ"
        follow.await_output(lines(range(sent[0])))
    finally:
        over.set()
        producer.kill()
        feeder.join()
        follow.close()


class Follow:
    """`consume --follow` into files."""

    def __init__(self, stage: Stage, topic: str) -> None:
        self.output = Path(stage.cluster.directory) / f"{topic}.out"
        self.errors = self.output.with_suffix(".err")
        with open(self.output, "w") as output, open(self.errors, "w") as errors:
            self.process = subprocess.Popen(
                command(stage, f"consume {topic} --follow"), stdout=output, stderr=errors)

    def await_output(self, expected: str) -> None:
        def attempt() -> None:
            assert self.process.poll() is None, self.errors.read_text()
            found = self.output.read_text()
            require(found == expected, f"{len(found)} bytes were printed, not {len(expected)}")

        until(attempt)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


@operating(*ARRANGEMENTS)
def test_paused(stage: Stage) -> None:
    """The first bootstrap address is a leader that accepts connections and does not respond."""
    leader = stage.cluster.broker(1)
    stage.admin.create("stalled", [(1, 2, 3)])
    leader.send(signal.SIGSTOP)
    try:
        corelog(stage, "produce stalled", leader, given=lines(range(3)))
        assert corelog(stage, "consume stalled", leader) == lines(range(3))
    finally:
        leader.send(signal.SIGCONT)


@operating(*ARRANGEMENTS)
def test_truncation(stage: Stage) -> None:
    """After an unclean election the consumer warns, and reads the records that replace its own."""
    first, second, _ = stage.cluster.brokers
    stage.admin.create("lossy", [(1, 2)], unclean_leader_election_enable="true")
    corelog(stage, "produce lossy", given=lines(range(3)))
    second.stop()
    corelog(stage, "produce lossy", given=lines(range(3, 6)))
    follow = Follow(stage, "lossy")
    try:
        follow.await_output(lines(range(6)))
        first.stop()
        second.start()
        corelog(stage, "produce lossy", given=lines(range(100, 105)))
        follow.await_output(lines(range(6)) + lines(range(100, 105)))
        assert "was truncated to offset 3" in follow.errors.read_text()
    finally:
        follow.close()
    stage.expect_unclean_election("lossy")
    stage.expect_errors(first, "lossy-0.*below its high watermark")
    first.start()
    stage.accept_truncation(first)


@operating(*ARRANGEMENTS)
def test_coordinators(stage: Stage) -> None:
    """Each command starts just after the broker that it needs was killed."""
    stage.admin.create("work", [(1, 2, 3), (2, 3, 1), (3, 1, 2)])
    corelog(stage, "produce work -p 0", given=lines(range(5)))
    corelog(stage, "group reset readers --topic work --to earliest")
    producer = Producer({"bootstrap.servers": stage.cluster.bootstrap, "transactional.id": "open",
                         "transaction.timeout.ms": 600_000, "log_level": 0})
    producer.init_transactions(COMMAND_S)
    producer.begin_transaction()
    producer.produce("work", b"", b"", 1)
    assert producer.flush(COMMAND_S) == 0
    group, transaction = ("readers", GROUP), ("open", TRANSACTION)
    for key, words, expected in [
        (group, "group list", "readers"),
        (group, "group reset readers --topic work --partition 0 --by 2", "0       2"),
        (group, "group describe readers", "2          5       3"),
        (group, "group delete readers", "deleted"),
        (transaction, "transaction list", "Ongoing"),
        (transaction, "transaction abort --id open", "aborted"),
        (transaction, "topic delete-records work --before end", "0          5"),
        (transaction, "topic create late --replication-factor 2", "created"),
    ]:
        stage.admin.settle()
        victim = stage.admin.coordinator(*key)
        victim.kill()
        printed = corelog(stage, words, victim)
        if words.endswith(" list") and not isinstance(victim, CorelogBroker):
            # A new Java coordinator lists nothing, and no error, until it has begun to load.
            until(partial(require_output, stage, words, expected))
        else:
            assert expected in printed, f"corelog {words} prints {printed}"
        victim.start()
    assert "Ongoing" not in corelog(stage, "transaction describe open")


@operating(*ARRANGEMENTS)
def test_unknown_end(stage: Stage) -> None:
    """A leader under its minimum ISR starts an epoch above its high watermark."""
    first, second, _ = stage.cluster.brokers
    stage.admin.create("short", [(1, 2), (3, 1)], min_insync_replicas=2)
    corelog(stage, "produce short -p 0", given=lines(range(3)))
    corelog(stage, "group reset waiting --topic short --to 1")
    second.stop()
    stage.admin.await_partitions("short", lambda one: 2 not in one.isr)
    corelog(stage, "produce short -p 0 --acks 1", given=lines(range(3, 6)))
    first.stop()
    first.start()
    stage.admin.await_partitions("short", lambda one: one.leader == one.replicas[0])
    rows = ask(stage, "topic describe short")["partitions"]
    assert [(row["earliest"], row["latest"]) for row in rows] == [(0, None), (0, 0)], rows
    rows = ask(stage, "group describe waiting")["partitions"]
    assert [(row["committed"], row["lag"]) for row in rows] == [(1, None), (0, 0)], rows
    with contextlib.closing(Follow(stage, "short")) as follow:
        follow.await_output(lines(range(3)))
        second.start()
        follow.await_output(lines(range(6)))


@operating(*ARRANGEMENTS)
def test_idle_producers(stage: Stage) -> None:
    for acks in (0, 1):
        idle_producer(stage, acks)


@contextlib.contextmanager
def cut_off(stage: Stage, node: Node, topic: str) -> Iterator[None]:
    """Only clients reach the node, and another broker has taken over the topic."""
    if not isinstance(node.link, Link):
        raise node.link
    other = next(broker for broker in stage.cluster.brokers if broker is not node)

    def attempt() -> None:
        for one in partitions(other, topic):
            require(one.leader not in (node.id, -1), one.describe())

    node.link.cut(hosts(stage.cluster.nodes, node))
    try:
        until(attempt)
        yield
    finally:
        node.link.heal()


@CUT_OFF
def test_stale_bootstrap(stage: Stage) -> None:
    """The first bootstrap broker still names itself leader and coordinator, and fails slowly."""
    first, second, _ = stage.cluster.brokers
    stage.admin.create("severed", [(1, 2, 3)], min_insync_replicas=2)
    corelog(stage, "produce severed", given=lines(range(3)))
    stage.admin.coordinator("any", GROUP)
    stage.admin.settle()
    names = (f"severed-{number}" for number in range(100))
    group = next(name for name in names if stage.admin.coordinator(name, GROUP) is first)
    with cut_off(stage, first, "severed"):
        corelog(stage, "produce severed", first, given=lines(range(3, 6)))
        corelog(stage, f"group reset {group} --topic severed --to 2", first)
        corelog(stage, "topic delete-records severed --before 2", first)
        corelog(stage, "topic create meanwhile --replication-factor 2", first)
        assert corelog(stage, "consume severed", second) == lines(range(2, 6))
        row, = ask(stage, f"group describe {group}", second)["partitions"]
        assert (row["committed"], row["latest"]) == (2, 6), row


@CUT_OFF
def test_stale_leader(stage: Stage) -> None:
    """A consumer leaves a deposed leader whose fetches are empty and have no error."""
    first, second, _ = stage.cluster.brokers
    stage.admin.create("quiet", [(1, 2, 3)], min_insync_replicas=2)
    corelog(stage, "produce quiet", given=lines(range(3)))
    with contextlib.closing(Follow(stage, "quiet")) as follow:
        follow.await_output(lines(range(3)))
        with cut_off(stage, first, "quiet"):
            corelog(stage, "produce quiet", second, given=lines(range(3, 6)))
            follow.await_output(lines(range(6)))


def idle_producer(stage: Stage, acks: int) -> None:
    """The leader restarts between two lines, and one that got no record is gone at the end."""
    first, _, third = stage.cluster.brokers
    topic = f"idle-{acks}"
    stage.admin.create(topic, [(1,), (3,)])

    def await_records(count: int) -> None:
        until(lambda: require(corelog(stage, f"consume {topic} -p 0") == lines(range(count)),
                              f"{topic} does not have {count} records"))

    # With acks=0, a leader that has not yet taken its role would drop the record.
    await_records(0)
    with subprocess.Popen(command(stage, f"produce {topic} -p 0 --acks {acks}"), text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as producer:
        try:
            print(0, file=producer.stdin, flush=True)
            await_records(1)
            first.stop()
            first.start()
            stage.admin.await_partitions(topic, lambda one: one.leader >= 0)
            await_records(1)
            print(1, file=producer.stdin, flush=True)
            await_records(2)
            third.stop()
            producer.communicate(timeout=COMMAND_S)
            assert producer.returncode == 0, "the producer has failed"
        finally:
            producer.kill()
    third.start()


@operating("corelog")
def test_no_controller(stage: Stage) -> None:
    broker = stage.cluster.broker(1)
    stage.admin.create("adrift", [(1, 2, 3)])
    for node in stage.cluster.controllers:
        node.kill()
    await_metrics(broker, {"corelog_controller_connected": 0})
    await_advice(stage, broker, "no contact with an active controller")
    corelog(stage, "produce adrift", given=lines(range(3)))
    row, = ask(stage, "topic describe adrift")["partitions"]
    assert (row["latest"], row["adding_replicas"]) == (3, None), row
    stage.cluster.start_all(stage.cluster.controllers)
    await_metrics(broker, {"corelog_controller_connected": 1})
