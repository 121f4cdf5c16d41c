"""Operations on a cluster under the workload, and the promises about each."""

import json
import socket
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from kafka.record import MemoryRecordsBuilder

from tests.clients.suite.report import say

from . import checks, replicas
from .admin import CLIENT_ID, PATIENCE_S, Partition, ask, connect, partitions, require, until
from .client import LEDGER, client_settings
from .faults import OUTAGE_S
from .launch import ARRANGEMENTS, COMBINED
from .metadata import MetadataLog
from .nodes import CorelogBroker, Node, kill_together
from .operating import corelog, require_output
from .stage import Stage
from .voters import counted_unclean_elections, recovering_cleanly
from .workload import Ledger, compare

LEADER_ELECTION = "org.apache.kafka.tools.LeaderElectionCommand"
REASSIGN = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"
RECORD_BYTES = 100_000
# The throttle is 1/200 of the bytes to move per second, and at least this.
MOVE_S, LEAST_THROTTLE = 200, 4_000_000
THROTTLE_TOLERANCE = 0.2


def tool(stage: Stage, main: str, *arguments: str) -> str:
    return stage.cluster.tool(main, "--bootstrap-server", stage.cluster.bootstrap, *arguments)


def send(stage: Stage, topic: str, numbers: range, acks: str = "all") -> list[int]:
    """Sends records to partition 0 without retries, and returns their error codes."""
    codes: list[int] = []
    brokers = ",".join(broker.address for broker in stage.admin.running())
    producer = Producer(client_settings(stage.cluster, topic) | {
        "bootstrap.servers": brokers, "acks": acks, "retries": 0, "socket.timeout.ms": 30_000})
    for number in numbers:
        producer.produce(topic, b"", b"%d" % number, 0,
                         on_delivery=lambda error, _: codes.append(error.code() if error else 0))
    assert producer.flush(PATIENCE_S) == 0, f"records for {topic} get no response"
    return codes


def send_all(stage: Stage, topic: str, numbers: range, acks: str = "all") -> None:
    codes = send(stage, topic, numbers, acks)
    assert not any(codes), f"{topic} refuses records with errors {codes}"


def expect_numbers(stage: Stage, topic: str, expected: list[int]) -> None:
    stage.admin.settle()
    partition, = partitions(stage.admin.any_broker(), topic)

    def attempt() -> None:
        numbers = [number for _, number in compare(stage.admin, partition).committed()]
        require(numbers == expected, f"{topic} has records {numbers}, not {expected}")

    until(attempt)


def healthy(stage: Stage) -> None:
    """No fault at all."""
    stage.loss = checks.HEALTHY_LOSS
    stage.workload.await_progress()


def rolling_restart(stage: Stage) -> None:
    """The ledger fails the test with its first failed send."""
    for broker in stage.cluster.brokers:
        broker.stop()
        broker.start()
        stage.admin.await_partitions(LEDGER, lambda one: len(one.isr) == 3)
        stage.admin.settle()


def all_killed(stage: Stage) -> None:
    """Once before and once after their sessions have expired."""
    # Apache's controllers elect the last leader of killed brokers, and mark that as unclean.
    is_clean = stage.cluster.has_own_controllers
    for down_s in (0, OUTAGE_S):
        with recovering_cleanly(stage, checks_elections=is_clean):
            kill_together(stage.cluster.brokers)
            time.sleep(down_s)
            stage.cluster.start_all(stage.cluster.brokers)
            stage.check()


def write_caching(stage: Stage) -> None:
    """As the brokers' default it loses nothing of acks=all, and makes no election unclean."""
    default, delay = "log.write.caching", "log.write.delay.ms"
    corelog(stage, f"config set broker all {default}=true {delay}=1000")
    until(lambda: require_output(stage, f"config get topic {LEDGER} write.caching", "true"))
    stage.workload.await_progress()
    all_killed(stage)
    corelog(stage, f"config set broker all --unset {default} --unset {delay}")


def no_controller(stage: Stage) -> None:
    """Brokers keep serving without a quorum."""
    for node in stage.cluster.controllers:
        node.kill()
    time.sleep(OUTAGE_S)
    for client in stage.workload.clients:
        if client is not stage.workload.changes:
            client.await_progress()
    stage.cluster.start_all(stage.cluster.controllers)


def min_isr(stage: Stage) -> None:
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


def lone_leader(stage: Stage) -> None:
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


def unclean_election(stage: Stage) -> None:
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


def preferred_election(stage: Stage) -> None:
    broker = stage.cluster.broker(1)
    broker.stop()
    broker.start()
    stage.admin.await_partitions(LEDGER, lambda one: one.leader != 1 and 1 in one.isr)
    tool(stage, LEADER_ELECTION, "--election-type", "preferred", "--topic", LEDGER,
         "--partition", "1")
    stage.admin.await_partitions(LEDGER, lambda one: (one.leader == 1) == (one.index == 1))


def rack_fetch(stage: Stage) -> None:
    """A consumer in a follower's rack gets its records from that follower."""
    sources: list[int] = []

    def on_statistics(text: str) -> None:
        topic = json.loads(text)["topics"].get(LEDGER)
        sources.append(topic["partitions"]["0"]["broker"] if topic else -1)

    consumer = Consumer(client_settings(stage.cluster, "rack-reader") | {
        "group.id": "unused", "enable.auto.commit": False, "client.rack": "rack-2",
        "statistics.interval.ms": 100, "stats_cb": on_statistics})
    consumer.assign([TopicPartition(LEDGER, 0, 0)])
    numbers: list[int] = []

    def read(count: int) -> None:
        numbers.extend(int(one.key()) for one in consumer.consume(10_000, 0.2) if not one.error())
        require(sources[-1:] == [2], f"the consumer fetches from broker {sources[-1:]}")
        require(len(numbers) >= count, f"the consumer has {len(numbers)} of {count} records")

    try:
        until(lambda: read(0))
        wanted = stage.workload.ledger.sent + 5
        until(lambda: read(wanted))
    finally:
        consumer.close()
    assert numbers == list(range(len(numbers))), "the follower serves other records"


def produce(node: Node, topic: str, size: int, over: socket.socket | None = None, index: int = 0,
            **producer: int) -> Any:
    """The response to one Produce 10 request, with a record of that size."""
    batch = MemoryRecordsBuilder(2, 0, batch_size=2 * RECORD_BYTES, **producer)
    batch.append(timestamp=None, key=b"0", value=bytes(size))
    batch.close()
    parts = [{"index": index, "records": bytes(batch.buffer())}]
    return ask(node, "Produce", 10, over=over, transactional_id=None, acks=-1, timeout_ms=8000,
               topic_data=[{"name": topic, "partition_data": parts}])


def leader_hints(stage: Stage) -> None:
    """A Produce to a follower and a Fetch with an old epoch get the current leader (KIP-951)."""
    topic, leader = "hinted", stage.cluster.broker(2)
    stage.admin.create(topic, [(1, 2, 3)])
    stage.admin.reassign(topic, [(2, 1, 3)])
    stage.admin.settle()
    described, = until(lambda: ask(leader, "Metadata", 12, topics=[{"name": topic}])).topics
    epoch = described.partitions[0].leader_epoch
    stale = [{"topic_id": str(described.topic_id), "partitions": [{
        "partition": 0, "current_leader_epoch": epoch - 1, "fetch_offset": 0,
        "last_fetched_epoch": -1, "log_start_offset": -1, "partition_max_bytes": RECORD_BYTES}]}]

    def require_hint(node: Node, response: Any, part: Any, code: int) -> None:
        hint = part.current_leader
        found = (part.error_code, hint and (hint.leader_id, hint.leader_epoch), [
            (one.node_id, one.host, one.port, one.rack) for one in response.node_endpoints or ()])
        expected = (code, (leader.id, epoch), [(leader.id, leader.host, leader.port, "rack-2")])
        require(found == expected, f"{node} responds with {found}, not {expected}")

    def attempt() -> None:
        for node in stage.cluster.brokers:
            response = ask(node, "Fetch", 16, max_bytes=RECORD_BYTES, session_epoch=-1,
                           topics=stale)
            require_hint(node, response, response.responses[0].partitions[0],
                         KafkaError.FENCED_LEADER_EPOCH)
            if node is not leader:
                response = produce(node, topic, 1)
                require_hint(node, response, response.responses[0].partition_responses[0],
                             KafkaError.NOT_LEADER_FOR_PARTITION)

    until(attempt)
    stage.admin.delete(topic)


def pipelined_takeover(stage: Stage) -> None:
    """A broker becomes the leader between two batches of one connection."""
    topic, old, new = "pipelined", stage.cluster.broker(1), stage.cluster.broker(2)
    stage.admin.create(topic, [(1, 2, 3)])
    redirected, gap = KafkaError.NOT_LEADER_FOR_PARTITION, KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER

    def expect(node: Node, over: socket.socket | None, sequence: int, code: int) -> None:
        response = produce(node, topic, 1, over, producer_id=1 << 40, producer_epoch=0,
                           base_sequence=sequence)
        found = response.responses[0].partition_responses[0].error_code
        require(found == code, f"{node} responds to sequence {sequence} with {found}, not {code}")

    until(lambda: expect(old, None, 0, 0))
    with connect(new) as connection:
        until(lambda: expect(new, connection, 1, redirected))
        stage.admin.reassign(topic, [(2, 1, 3)])
        stage.admin.settle()
        until(lambda: expect(new, None, 2, gap))
        expect(new, connection, 2, redirected if isinstance(new, CorelogBroker) else gap)
        for sequence, code in [(1, 0), (2, 0), (4, gap)]:
            expect(new, connection, sequence, code)
    stage.admin.delete(topic)


def quota(stage: Stage) -> None:
    """A quota that is set through broker 1 throttles a producer at broker 2 until it is removed."""
    topic, first, second = "throttled", stage.cluster.broker(1), stage.cluster.broker(2)
    stage.admin.create(topic, [(2,)])

    def alter(is_removed: bool) -> None:
        entity = [{"entity_type": "client-id", "entity_name": CLIENT_ID}]
        ops = [{"key": "producer_byte_rate", "value": 1000.0, "remove": is_removed}]
        result, = ask(first, "AlterClientQuotas", 1, validate_only=False,
                      entries=[{"entity": entity, "ops": ops}]).entries
        require(result.error_code == 0, f"altering the quota: {result}")

    def attempt(is_throttled: bool) -> None:
        response = produce(second, topic, RECORD_BYTES)
        code = response.responses[0].partition_responses[0].error_code
        require(code == 0 and (response.throttle_time_ms > 0) == is_throttled,
                f"{second} responds with error {code} and throttle {response.throttle_time_ms}")

    until(lambda: attempt(is_throttled=False))
    until(lambda: alter(is_removed=False))
    until(lambda: attempt(is_throttled=True))
    until(lambda: alter(is_removed=True))
    until(lambda: attempt(is_throttled=False))
    stage.admin.delete(topic)


def hosted(stage: Stage, broker: int, topic: str) -> int:
    """The number of the topic's replicas in the broker's directories."""
    response = ask(stage.cluster.broker(broker), "DescribeLogDirs", 2, topics=None)
    topics = [one for directory in response.results for one in directory.topics]
    return sum(len(one.partitions) for one in topics if one.name == topic)


def reassignment(stage: Stage) -> None:
    """Moves a topic off broker 1 and onto broker 3; cancels the way back; then moves it back."""
    topic, count, admin = "moved", 4, stage.admin
    size = stage.options.move_bytes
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


SCENARIOS: dict[str, Callable[[Stage], None]] = {
    "healthy": healthy,
    "rack-fetch": rack_fetch,
    "leader-hints": leader_hints,
    "pipelined-takeover": pipelined_takeover,
    "quota": quota,
    "rolling-restart": rolling_restart,
    "preferred-election": preferred_election,
    "min-isr": min_isr,
    "lone-leader": lone_leader,
    "unclean-election": unclean_election,
    "reassignment": reassignment,
    "no-controller": no_controller,
    "all-killed": all_killed,
    "write-caching": write_caching,
}


def applies(scenario: str, arrangement: str) -> bool:
    if scenario in ("all-killed", "write-caching"):
        # A killed Java broker may have lost records, and Kafka then elects uncleanly.
        return "java" not in ARRANGEMENTS[arrangement]["kinds"]
    is_combined = ARRANGEMENTS[arrangement].get("controller_kind") == COMBINED
    return scenario != "no-controller" or not is_combined
