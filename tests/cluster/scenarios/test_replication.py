"""Operations on a cluster under the workload, and the promises about each."""

import functools
import json
import time

import pytest
from confluent_kafka import KafkaError

from tests.clients.suite.report import say

from .. import checks, replicas
from ..admin import Partition, partitions, require, until
from ..client import LEDGER
from ..commands import LEADER_ELECTION, REASSIGN, corelog, require_output, tool
from ..faults import OUTAGE_S
from ..launch import ARRANGEMENTS, NO_REBALANCE
from ..metadata import MetadataLog
from ..nodes import CorelogBroker, kill_together
from ..plans import staged
from ..records import RECORD_BYTES, expect_numbers, hosted, send, send_all
from ..stage import Stage
from ..voters import counted_unclean_elections, recovering_cleanly
from ..workload import Ledger, compare
from .shared import leader_hints, pipelined_takeover, quota, rack_fetch, rolling_restart

# The throttle is 1/200 of the bytes to move per second, and at least this.
MOVE_S, LEAST_THROTTLE = 200, 4_000_000
THROTTLE_TOLERANCE = 0.2

# The disks of isolated nodes are too small for a long move.
loaded = functools.partial(staged, "loaded", is_isolated=False, controller_settings=NO_REBALANCE)
EACH = loaded(*ARRANGEMENTS)
# A killed Java broker may have lost records, and Kafka then elects uncleanly.
WITHOUT_JAVA = loaded("corelog", "combined")


@EACH
def test_healthy(stage: Stage) -> None:
    """No fault at all."""
    stage.loss = checks.HEALTHY_LOSS
    stage.workload.await_progress()


@EACH
def test_rack_fetch(stage: Stage) -> None:
    rack_fetch(stage)


@EACH
def test_leader_hints(stage: Stage) -> None:
    leader_hints(stage)


@EACH
def test_pipelined_takeover(stage: Stage) -> None:
    pipelined_takeover(stage)


@EACH
def test_quota(stage: Stage) -> None:
    quota(stage)


@EACH
def test_rolling_restart(stage: Stage) -> None:
    rolling_restart(stage)


@EACH
def test_preferred_election(stage: Stage) -> None:
    broker = stage.cluster.broker(1)
    broker.stop()
    broker.start()
    stage.admin.await_partitions(LEDGER, lambda one: one.leader != 1 and 1 in one.isr)
    tool(stage, LEADER_ELECTION, "--election-type", "preferred", "--topic", LEDGER,
         "--partition", "1")
    stage.admin.await_partitions(LEDGER, lambda one: (one.leader == 1) == (one.index == 1))


@EACH
def test_min_isr(stage: Stage) -> None:
    """Below the minimum, acks=all is refused, and acks=1 is accepted but not yet visible."""
    topic, leader, follower = "min-isr", stage.cluster.broker(1), stage.cluster.broker(2)
    stage.admin.create(topic, [(1, 2)], min_insync_replicas=2)
    send_all(stage, topic, range(3))
    follower.stop()
    partition, = stage.admin.await_partitions(topic, lambda one: one.isr == {1})
    codes = send(stage, topic, range(100, 101))
    assert codes == [KafkaError.NOT_ENOUGH_REPLICAS], f"acks=all got the errors {codes}"
    send_all(stage, topic, range(3, 5), acks="1")
    visible = until(lambda: replicas.high_watermark(leader, partition))
    assert visible == 3, f"the high watermark moved to {visible} below the minimum ISR"
    follower.start()
    expect_numbers(stage, topic, list(range(5)))
    stage.admin.delete(topic)


@EACH
def test_lone_leader(stage: Stage) -> None:
    """The only member of an ISR acknowledges records and dies. Its follower must not lead."""
    topic, leader, follower = "lone", stage.cluster.broker(1), stage.cluster.broker(2)
    stage.loss = checks.LONE_LEADER_LOSS
    stage.admin.create(topic, [(1, 2)], min_insync_replicas=1)
    send_all(stage, topic, range(3))
    follower.stop()
    stage.admin.await_partitions(topic, lambda one: one.isr == {1})
    send_all(stage, topic, range(3, 8))
    if not isinstance(leader, CorelogBroker):
        # A killed Java broker cannot claim to have all its records.
        stage.expect_unclean_election(topic)
    leader.kill()
    follower.start()
    stage.admin.await_partitions(topic, lambda one: one.leader != 1)
    leader.start()
    stage.admin.settle()
    partition, = partitions(stage.admin.any_broker(), topic)
    records = compare(stage.admin, partition).committed()
    checks.check_present(topic, records, [(n, n) for n in range(8)], "acknowledged")
    stage.admin.delete(topic)


@EACH
def test_unclean_election(stage: Stage) -> None:
    """A stale replica leads only where the topic allows it. The old leader then truncates."""
    first, second = stage.cluster.broker(1), stage.cluster.broker(2)
    log, topics = MetadataLog(stage.admin), {"unclean": "true", "clean": "false"}
    for topic, is_allowed in topics.items():
        stage.admin.create(topic, [(1, 2)], unclean_leader_election_enable=is_allowed)
        send_all(stage, topic, range(3))
    second.stop()
    for topic in topics:
        stage.admin.await_partitions(topic, lambda one: one.isr == {1})
        send_all(stage, topic, range(3, 8))
    first.stop()
    second.start()
    stage.admin.await_partitions("unclean", lambda one: one.leader == 2)
    stage.admin.await_partitions("clean", lambda one: one.leader == -1)
    if stage.cluster.has_own_controllers:
        assert counted_unclean_elections(stage) > 0, "no metric counts the unclean election"
    # The new leader refuses records until it has told the controller that it has recovered.
    until(lambda: require(send(stage, "unclean", range(100, 101)) == [0], "no record is accepted"))
    stage.expect_unclean_election("unclean")
    stage.expect_errors(first, "unclean-0.*below its high watermark")
    first.start()
    expect_numbers(stage, "unclean", [0, 1, 2, 100])
    stage.accept_truncation(first)
    expect_numbers(stage, "clean", list(range(8)))
    log.read()
    assert log.unclean_elections > 0, "the metadata log has no unclean election"
    for topic in topics:
        stage.admin.delete(topic)


@EACH
def test_reassignment(stage: Stage, pytestconfig: pytest.Config) -> None:
    """Moves a topic off broker 1 and onto broker 3; cancels the way back; then moves it back."""
    topic, count, admin = "moved", 4, stage.admin
    size = (pytestconfig.getoption("move_mb") or (5000 if stage.options.is_long else 12)) * 10**6
    throttle = max(LEAST_THROTTLE, size // MOVE_S)
    admin.create(topic, [(1, 2)] * count)
    ledger = Ledger(stage.cluster, topic, count)
    for _ in range(size // RECORD_BYTES // count):
        ledger.send(RECORD_BYTES)
    ledger.start()
    plan = stage.cluster.directory / "reassignment.json"

    def run(*arguments: str) -> str:
        return tool(stage, REASSIGN, "--reassignment-json-file", str(plan), *arguments)

    def execute(target: tuple[int, ...], *arguments: str) -> None:
        plan.write_text(json.dumps({"version": 1, "partitions": [
            {"topic": topic, "partition": index, "replicas": target} for index in range(count)]}))
        run("--execute", *arguments)

    def await_replicas(target: tuple[int, ...], without: int) -> None:
        def is_done(partition: Partition) -> bool:
            return sorted(partition.replicas) == sorted(target) == sorted(partition.isr)

        admin.await_partitions(topic, is_done, seconds=120 + 2 * size / throttle)
        until(lambda: require(hosted(stage, without, topic) == 0, f"broker {without} has {topic}"))

    try:
        ledger.await_progress()
        execute((2, 3), "--throttle", str(throttle))
        started = time.monotonic()
        await_replicas((2, 3), without=1)
        rate = size / (time.monotonic() - started)
        say(f"{size / 1e6:.0f} MB moved at {rate / 1e6:.1f} MB/s, "
            f"with a throttle of {throttle / 1e6:.0f} MB/s")
        is_kept = abs(rate / throttle - 1) <= THROTTLE_TOLERANCE
        assert is_kept or not stage.options.is_long, f"the rate was {rate:.0f} bytes per second"
        assert "is completed" in run("--verify")
        ledger.check(admin)

        execute((1, 2), "--throttle", str(RECORD_BYTES))
        until(lambda: require(hosted(stage, 1, topic) == count, f"broker 1 lacks {topic}"))
        assert "Successfully cancelled" in run("--cancel")
        await_replicas((2, 3), without=1)

        execute((1, 2))
        await_replicas((1, 2), without=3)
        ledger.await_progress()
        ledger.finish()
        ledger.check(admin)
    finally:
        ledger.over.set()
    admin.delete(topic)


@loaded(*(one for one in ARRANGEMENTS if one != "combined"))
def test_no_controller(stage: Stage) -> None:
    """Brokers keep serving without a quorum."""
    for node in stage.cluster.controllers:
        node.kill()
    time.sleep(OUTAGE_S)
    for client in stage.workload.clients:
        if client is not stage.workload.changes:
            client.await_progress()
    stage.cluster.start_all(stage.cluster.controllers)


@WITHOUT_JAVA
def test_all_killed(stage: Stage) -> None:
    """Once before and once after their sessions have expired."""
    # Apache's controllers elect the last leader of killed brokers, and mark that as unclean.
    is_clean = stage.cluster.has_own_controllers
    for down_s in (0, OUTAGE_S):
        with recovering_cleanly(stage, checks_elections=is_clean):
            kill_together(stage.cluster.brokers)
            time.sleep(down_s)
            stage.cluster.start_all(stage.cluster.brokers)
            stage.check()


@WITHOUT_JAVA
def test_write_caching(stage: Stage) -> None:
    """As the brokers' default it loses nothing of acks=all, and makes no election unclean."""
    default, delay = "log.write.caching", "log.write.delay.ms"
    corelog(stage, f"config set broker all {default}=true {delay}=1000")
    until(lambda: require_output(stage, f"config get topic {LEDGER} write.caching", "true"))
    stage.workload.await_progress()
    test_all_killed(stage)
    corelog(stage, f"config set broker all --unset {default} --unset {delay}")
