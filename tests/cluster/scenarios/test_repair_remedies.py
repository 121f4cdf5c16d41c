"""Follows the remedies for a repair that the network, a disk or a lost record blocks."""

from confluent_kafka import Producer

from .. import machine, voters
from ..admin import PATIENCE_S
from ..client import client_settings
from ..commands import ask, await_finding, await_health, corelog, printed_command
from ..disks import damage, disk, evict, segments, unwritable
from ..faults import hosts, link
from ..nodes import Node
from ..plans import staged
from ..records import send_all
from ..stage import Stage
from .repairs import RECORDS, SETTINGS, create, expect_service

IDLE = staged("repairs", "combined", is_loaded=False, settings=SETTINGS)


def prepare_follower(stage: Stage, topic: str) -> Node:
    """Creates the topic on all brokers, and returns a follower that reads it from its disk."""
    node = stage.cluster.broker(3)
    create(stage, topic, *stage.cluster.brokers)
    evict(stage, topic, node)
    return node


@IDLE
def test_failing_fetch(stage: Stage) -> None:
    topic = "unreached"
    node = prepare_follower(stage, topic)
    ports = ", ".join(str(one.port) for one in stage.cluster.brokers)
    link(node).cut(hosts(stage.cluster.brokers, node), None, f"tcp dport {{ {ports} }}")
    damage(segments(stage, node, topic)[0])
    await_finding(stage, "repair_blocked", "the fetch from broker", "that broker and the network")
    link(node).heal()
    await_health(stage)
    expect_service(stage, topic)


@IDLE
def test_full_disk(stage: Stage) -> None:
    topic = "cramped"
    node = prepare_follower(stage, topic)
    stage.expect_errors(node, "disk is full", "no disk space")
    disk(node).fill()
    await_finding(stage, "disk_full")
    damage(segments(stage, node, topic)[0])
    await_finding(stage, "repair_blocked", "no room for the new files", "free space")
    disk(node).free()
    await_health(stage)
    expect_service(stage, topic)


@IDLE
def test_failing_disk(stage: Stage) -> None:
    """No file can be created in the replica's directory."""
    topic = "unwritten"
    node = prepare_follower(stage, topic)
    segment = segments(stage, node, topic)[0]
    with unwritable(stage, node, segment.parent):
        machine.run("chattr", "-i", segment)
        damage(segment)
        await_finding(stage, "repair_blocked", "a file operation fails", "replace the disk")
        former = stage.admin.identities()[node.id]
        node.kill()
    stage.cluster.replace_disk(node)
    node.start()
    voters.rejoin(stage, node, former)
    await_health(stage)
    expect_service(stage, topic)


@IDLE
def test_open_transaction(stage: Stage) -> None:
    """No replica has record 1, and its skip leaves the transaction of record 0 open."""
    nodes, topic, name = stage.cluster.brokers[:2], "undecided", "forgotten"
    stage.admin.create(topic, [[node.id for node in nodes]], segment_ms=1, min_insync_replicas=2)
    producer = Producer(client_settings(stage.cluster, name) | {
        "transactional.id": name, "transaction.timeout.ms": 900_000})
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    producer.produce(topic, b"", b"0")
    assert producer.flush(PATIENCE_S) == 0
    for number in range(1, RECORDS):
        send_all(stage, topic, range(number, number + 1))
    evict(stage, topic, *nodes)
    damage(*(segments(stage, node, topic)[1] for node in nodes))
    skip = printed_command(await_finding(stage, "repair_blocked", f"{topic}-0", "skip-damage"))
    corelog(stage, skip)
    transaction, = ask(stage, f"topic describe {topic}")["open_transactions"]
    assert transaction["start_offset"] == 0, transaction
    owner, = (one for one in ask(stage, "transaction list")["transactions"]
              if one["producer_id"] == transaction["producer_id"])
    corelog(stage, f"transaction abort --id {owner['id']}")
    await_health(stage)
    expect_service(stage, topic, first=2)
