"""Provokes findings of `corelog cluster status`, and does what their remedies say.

After each test the finding must be gone, and the clients must work. test_outages.py has the faults
that stop the clients for long.
"""

import contextlib
import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from confluent_kafka import Consumer, Producer

from .. import registry
from ..admin import GROUP, PATIENCE_S, NotYet, require, until
from ..client import client_settings
from ..commands import (
    CLUSTER,
    ask,
    await_finding,
    await_health,
    await_none,
    corelog,
    printed_command,
)
from ..disks import frozen, unwritable
from ..faults import hosts, link
from ..growing import ONE_REPLICA, SingleNode
from ..nodes import CorelogNode, Node, kill_together
from ..plans import staged
from ..queues import Queue
from ..records import await_write, expect_numbers, send_all
from ..stage import Stage
from ..voters import standby
from ..watch import ask_status
from ..workload import Workload

SETTINGS = {"log.cleaner.backoff.ms": 200, "log.retention.check.interval.ms": 1000}
# How long a transaction may outlive the longest timeout.
LATE_TRANSACTION_S = 300
RECENT_ENDS_S = 300
THROTTLE = "leader.replication.throttled.rate=1000000"

LOADED = staged("remedies", "combined", is_light=True, settings=SETTINGS)
# The workload's topics would be moved or elected too, or find no room.
IDLE = staged("remedies-idle", "combined", is_loaded=False, settings=SETTINGS)
SINGLE = staged("remedies-single", "combined", is_checked=False, is_loaded=False, make=SingleNode,
                settings=SETTINGS | ONE_REPLICA)


@contextlib.contextmanager
def misconfigured(node: Node, name: str, value: object) -> Iterator[None]:
    """Restarts the node with this value, or without any, and afterwards with its own."""
    own = node.settings
    node.stop()
    node.settings = {key: it for key, it in (own | {name: value}).items() if it is not None}
    node.start()
    yield
    node.stop()
    node.settings = own
    node.start()


@LOADED
def test_failed_journal(stage: Stage) -> None:
    node = stage.cluster.broker(1)
    with unwritable(stage, node, node.data / "journal"):
        await_finding(stage, "shard_offline", "broker 1", "repair the disk, and restart")
    node.kill()
    node.start()
    await_health(stage)


@LOADED
def test_hung_disk(stage: Stage) -> None:
    node = standby(stage)
    stage.expect_errors(node, "asks to be fenced")
    with frozen(node):
        await_finding(stage, "voter_lagging", f"voter {node.id}", "check its disk")
        await_finding(stage, "broker_fenced", f"broker {node.id}", "check its disk")
    await_health(stage)


@LOADED
def test_offline_replica(stage: Stage) -> None:
    """The only replica loses its files, and gets them back."""
    node, topic = stage.cluster.broker(3), "sole"
    stage.expect_errors(node, "offline")
    stage.expect_unclean_election(topic)
    stage.admin.create(topic, [(3,)])
    send_all(stage, topic, range(3))
    files = node.data / "topics" / ask(stage, f"topic describe {topic}")["id"]
    node.stop()
    kept = files.rename(node.data.with_name("kept"))
    node.start()
    await_finding(stage, "replica_offline", f"{topic}-0", "restore its files and restart")
    node.stop()
    shutil.rmtree(files, ignore_errors=True)
    kept.rename(files)
    node.start()
    await_write(stage, topic, 3)
    expect_numbers(stage, topic, list(range(4)))
    await_health(stage)
    stage.admin.delete(topic)


@LOADED
def test_waiting_election(stage: Stage) -> None:
    """All nodes crash, and only one of two replicas returns."""
    *others, late = stage.cluster.brokers
    stage.admin.create("pair", [(1, late.id)], min_insync_replicas=2)
    send_all(stage, "pair", range(3))
    kill_together(stage.cluster.nodes)
    stage.cluster.start_all(others)
    await_finding(stage, "election_waiting", "pair-0", "start the missing brokers")
    late.start()
    await_health(stage)
    await_write(stage, "pair", 3)
    expect_numbers(stage, "pair", list(range(4)))
    stage.admin.delete("pair")


@IDLE
def test_unclean_election(stage: Stage) -> None:
    """Only a stale replica runs."""
    first, second, topic = stage.cluster.broker(1), stage.cluster.broker(2), "stale"
    stage.admin.create(topic, [(1, 2)], min_insync_replicas=1)
    send_all(stage, topic, range(3))
    second.stop()
    stage.admin.await_partitions(topic, lambda one: one.isr == {1})
    first.kill()
    second.start()
    finding = await_finding(stage, "offline", f"{topic}-0", "start broker 1")
    stage.expect_unclean_election(topic)
    corelog(stage, f"{printed_command(finding)} --yes", second)
    await_write(stage, topic, 3)
    first.start()
    expect_numbers(stage, topic, list(range(4)))
    await_health(stage)
    stage.admin.delete(topic)


@LOADED
def test_unregistered_broker(stage: Stage) -> None:
    node = stage.cluster.broker(3)
    node.stop()
    await_finding(stage, "broker_fenced", "broker 3", "start it")
    stage.cluster.tool(CLUSTER, "unregister", "--bootstrap-server", stage.cluster.bootstrap,
                       "--id", "3")
    await_finding(stage, "broker_unregistered", "broker 3", "start it")
    node.start()
    await_health(stage)


@LOADED
def test_cut_off_broker(stage: Stage) -> None:
    """The operator asks a broker that reaches no other node."""
    node = standby(stage)
    link(node).cut(hosts(stage.cluster.nodes, node))

    def attempt() -> None:
        page = subprocess.run(
            [stage.cluster.binary, "cluster", "status", "--bootstrap", node.address], text=True,
            capture_output=True, check=False, timeout=PATIENCE_S).stdout
        require("check its network, and ask another broker" in page, page)

    until(attempt)
    link(node).heal()
    await_health(stage)


@LOADED
def test_kept_tombstones(stage: Stage) -> None:
    node, topic = stage.cluster.broker(3), "table"
    stage.admin.create(topic, [(1, 2, 3)], cleanup_policy="compact", segment_ms=200,
                       delete_retention_ms=1, min_cleanable_dirty_ratio=0.001)
    node.stop()
    producer = Producer(client_settings(stage.cluster, topic))
    producer.produce(topic, None, b"deleted")

    def attempt() -> None:
        producer.produce(topic, b"value", b"filler")
        producer.flush(PATIENCE_S)
        require("bring that replica back" in str(ask_status(stage.cluster)), "no tombstone is kept")

    until(attempt, pause_s=1)
    node.start()
    await_none(stage, "tombstones_kept")
    stage.admin.delete(topic)


@LOADED
def test_throttles(stage: Stage) -> None:
    corelog(stage, f"config set broker all {THROTTLE}")
    corelog(stage, printed_command(await_finding(stage, "throttle")).replace("ID|", ""))
    await_none(stage, "throttle")
    corelog(stage, f"config set broker all {THROTTLE} replication.throttle.temporary=1000000")
    corelog(stage, printed_command(await_finding(stage, "leftover_throttle")))
    await_none(stage, "leftover_throttle")


@staged("remedies", "java-leads", is_loaded=False)
def test_fetch_sessions(stage: Stage) -> None:
    leader, slots = stage.cluster.broker(1), "max.incremental.fetch.session.cache.slots"
    workload = Workload(stage.admin, is_light=True)
    with contextlib.closing(workload):
        workload.start()
        with misconfigured(leader, slots, 0):
            stage.admin.settle()
            await_finding(stage, "fetch_session_refused", "broker 1 has no room", slots)
        stage.admin.settle()
        workload.await_progress()
        await_none(stage, "fetch_session_refused")
        workload.finish()


@IDLE
def test_racks(stage: Stage) -> None:
    node = stage.cluster.broker(2)
    stage.admin.create("crowded", [(1, 2)])
    with misconfigured(node, "broker.rack", None):
        await_finding(stage, "rack_missing", "broker 2", "set broker.rack")
    await_none(stage, "rack_missing")
    with misconfigured(node, "broker.rack", "rack-1"):
        corelog(stage, printed_command(await_finding(stage, "rack_violation", "crowded-0")))
        await_none(stage, "rack_violation")
    await_write(stage, "crowded", 0)


@IDLE
def test_replica_memory(stage: Stage) -> None:
    stage.admin.create("held", [(3,)])
    with misconfigured(stage.cluster.broker(3), "replica.memory.bytes", "1KiB"):
        await_finding(stage, "replica_memory_exceeded", "broker 3", "raise replica.memory.bytes")
    await_none(stage, "replica_memory_exceeded")
    stage.admin.create("further", [(3,)])
    await_write(stage, "further", 0)


@SINGLE
def test_missing_internal_topic(stage: Stage) -> None:
    with misconfigured(stage.cluster.broker(1), "offsets.topic.replication.factor", 3):
        consumer = Consumer(client_settings(stage.cluster, "early") | {"group.id": "early"})
        consumer.subscribe(["any"])
        await_finding(stage, "internal_topic_missing", "__consumer_offsets", "lower the")
    stage.admin.coordinator("early", GROUP)
    consumer.close()
    await_health(stage)


@IDLE
def test_delayed_letters(stage: Stage) -> None:
    """The only replica of the dead-letter topic is down."""
    node = stage.cluster.broker(3)
    queue = Queue(stage.admin, kinds=["librdkafka"], has_letters=True)
    assert queue.letters
    stage.admin.reassign(queue.letters, [(node.id,)] * 3)
    with contextlib.closing(queue):
        queue.start()
        queue.await_progress()
        node.stop()
        await_finding(stage, "dead_letters_delayed", queue.letters, "give that topic a leader")
        node.start()
        await_health(stage)
        queue.await_progress()
        queue.check_letters()


@SINGLE
def test_failed_coordinator(stage: Stage) -> None:
    """The only copy of a committed offset is damaged."""
    node, reset = stage.cluster.broker(1), "group reset harmed --topic read --to earliest"
    stage.expect_errors(node, "__consumer_offsets")
    stage.admin.create("read", [(1,)])
    for _ in range(100):
        corelog(stage, reset)
    node.stop()
    segment, = (one for one in node.data.glob("topics/*/*/*.log") if b"harmed" in one.read_bytes())
    with open(segment, "r+b") as file:
        file.seek(file.read().index(b"harmed"))
        file.write(b"w")
    node.start()
    await_finding(stage, "coordinator_failed", "__consumer_offsets", "the partition's damage")
    corelog(stage, printed_command(await_finding(stage, "segment_damaged")))
    await_health(stage)
    corelog(stage, reset)


@SINGLE
def test_failing_services(stage: Stage) -> None:
    """The binary loses its permission to run before the registry's first client comes."""
    node = stage.cluster.broker(1)
    assert isinstance(node, CorelogNode)
    stage.expect_errors(node, "the services has failed to start")
    node.stop()
    node.binary = Path(shutil.copy(node.binary, node.directory))
    registry.enable(node)
    node.start()
    node.binary.chmod(0o644)
    with contextlib.suppress(NotYet):
        raise AssertionError(f"the registry serves {registry.request(node, 'GET', '/subjects')}")
    await_finding(stage, "services", "cannot start: Permission denied", "see the node's log")
    assert "Permission denied" in node.output()
    node.binary.chmod(0o755)
    await_health(stage)
    schema = {"schema": '"string"'}
    code, found = until(lambda: registry.request(node, "POST", "/subjects/any/versions", schema))
    assert code == 0, found
    # The failed starts are a note for five minutes.
    await_finding(stage, "services", "Permission denied", "see the node's log")
    await_none(stage, "services", RECENT_ENDS_S + PATIENCE_S)


@SINGLE
def test_hanging_transaction(stage: Stage) -> None:
    """The limit falls below the timeout of an open transaction, which nobody ends."""
    topic, name = "blocked", "forgotten"
    stage.admin.create(topic, [(1,)])
    producer = Producer(client_settings(stage.cluster, name) | {
        "transactional.id": name, "transaction.timeout.ms": 900_000})
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    producer.produce(topic, b"", b"0")
    assert producer.flush(PATIENCE_S) == 0
    send_all(stage, topic, range(1, 2))
    with misconfigured(stage.cluster.broker(1), "transaction.max.timeout.ms", 1000):
        time.sleep(LATE_TRANSACTION_S)
        finding = await_finding(stage, "transaction_hanging", f"{topic}-0", "transaction abort")
        assert name in corelog(stage, printed_command(finding))
        corelog(stage, f"transaction abort --id {name}")
        await_health(stage)
        expect_numbers(stage, topic, [1])


def write_large_schema(producer: Producer, number: int) -> None:
    """A record of another registry, with a field that is far larger in memory than on the disk."""
    place = {"subject": f"large-{number}", "version": 1}
    value = place | {"id": number, "schema": registry.schema(f"f{number}"),
                     "annotations": [{"n": 0}] * 50_000}
    key = {"keytype": "SCHEMA", **place, "magic": 1}
    producer.produce(registry.TOPIC, json.dumps(value), json.dumps(key))
    assert producer.flush(PATIENCE_S) == 0


@SINGLE
def test_services_memory(stage: Stage) -> None:
    """The schemas outgrow the memory of the registry's process."""
    node, setting = stage.cluster.broker(1), "services.memory.bytes"
    registry.enable(node)
    node.settings[setting] = "4GiB"

    def register(name: str) -> int:
        body = {"schema": registry.schema(name)}
        return int(registry.call(node, "POST", f"/subjects/{name}/versions", body)["id"])

    def grow() -> None:
        ids.append(ids[-1] + 1)
        write_large_schema(producer, ids[-1])
        with contextlib.suppress(NotYet):
            registry.request(node, "GET", "/subjects")
        require(f"set {setting}" in str(ask_status(stage.cluster)), f"status lacks {setting}")

    with misconfigured(node, setting, "256MiB"):
        ids, producer = [register("before")], Producer(client_settings(stage.cluster, "schemas"))
        until(grow, RECENT_ENDS_S, pause_s=0)
        assert await_finding(stage, "registry_memory", "_schemas", f"set {setting}")["is_fault"]
        assert registry.CHILD_ENDED not in node.output()
    assert {f"large-{one}" for one in ids[1:]} <= set(registry.call(node, "GET", "/subjects"))
    assert register("after") == ids[-1] + 1
    assert registry.CHILD_ENDED not in node.output()
    await_none(stage, "registry_memory")


@LOADED
def test_failed_directory(stage: Stage) -> None:
    """The second directory of a broker is lost."""
    node, topic = stage.cluster.broker(2), "spread"
    second = node.data.with_name("second")
    stage.expect_errors(node, "second", "offline")
    node.stop()
    node.settings["log.dirs"] = f"{node.data},{second}"
    node.start()
    stage.admin.create(topic, [(2, 1, 3)] * 4)
    send_all(stage, topic, range(3))
    node.stop()
    shutil.rmtree(second)
    node.start()
    await_finding(stage, "directory_failed", str(second), "`corelog format --ignore-formatted`")
    node.stop()
    assert isinstance(node, CorelogNode)
    node.format(stage.cluster.id, "--ignore-formatted")
    node.start()
    await_health(stage)
    await_write(stage, topic, 3)
    stage.admin.delete(topic)
