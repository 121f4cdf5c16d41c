"""A mirror follows applications through faults of both clusters. Then the applications move."""

import functools
import os
import signal

from tests.clients.suite.report import say

from .. import checks, faults, registry
from ..admin import require, until
from ..client import LEDGER, SPREAD_REPLICAS
from ..commands import await_health, corelog
from ..nodes import CorelogNode, Node, kill_together
from ..stage import Stage
from ..watch import ask_status
from . import logs
from .applications import FORMATS, TABLE, TWINS, UPGRADED, VARIED, Applications, Twins
from .mirror import Mirror


def leader(mirror: Mirror) -> Node:
    return until(lambda: logs.leaders(mirror.target, LEDGER))[0][0]


def kill_source_leader(mirror: Mirror) -> None:
    (node, _), *_ = until(lambda: logs.leaders(mirror.source, LEDGER))
    node.kill()
    mirror.source.admin.await_partitions(LEDGER, lambda one: node.id not in one.isr)
    mirror.await_copy([LEDGER])
    node.start()
    mirror.source.admin.settle()


def kill_copiers(mirror: Mirror) -> None:
    for node in mirror.target.cluster.nodes:
        mirror.target.expect_errors(node, "the process of the mirrors has ended")
        os.kill(until(functools.partial(registry.child, node, "run-mirrors")), signal.SIGKILL)


def kill_leader(mirror: Mirror) -> None:
    node = leader(mirror)
    node.kill()
    mirror.await_copy([LEDGER])
    node.start()
    mirror.target.admin.settle()


def kill_target(mirror: Mirror) -> None:
    kill_together(mirror.target.cluster.nodes)
    mirror.target.cluster.start_all(mirror.target.cluster.nodes)
    mirror.target.admin.settle()


def cut_sites(mirror: Mirror) -> None:
    """The source compacts records that the copy never gets."""
    with mirror.cut():
        end, = logs.ends(mirror.source, TABLE)
        mirror.await_problem("unreachable")
        until(lambda: require(
            any(one["kind"] == "mirror" and one["is_fault"]
                for one in ask_status(mirror.target.cluster)[1]), "cluster status is silent"))
        await_compaction(mirror, end)


def cut_leader(mirror: Mirror) -> None:
    """The deposed leader still reaches the source, and appends what no follower gets."""
    node = leader(mirror)
    faults.link(node).cut(faults.hosts(mirror.target.cluster.nodes, node))
    until(lambda: require(leader(mirror) is not node, f"{node} still leads"), pause_s=1)
    faults.link(node).heal()
    mirror.target.admin.settle()


def reassign(mirror: Mirror) -> None:
    """Each leader loses its replica, gets a new one, and leads again."""
    for stage in (mirror.source, mirror.target):
        for topic in (LEDGER, TABLE, "rdkafka-copy"):
            before = [one.replicas for one in stage.admin.await_partitions(topic, lambda _: True)]
            stage.admin.reassign(topic, [ids[1:] for ids in before])
            stage.admin.reassign(topic, before)
        stage.admin.settle()


FAULTS = (kill_source_leader, kill_copiers, kill_leader, cut_sites, cut_leader, reassign,
          kill_target)


def table_offsets(stage: Stage) -> set[int]:
    return {one.offset for one in logs.consume(stage, [TABLE], logs.COMMITTED)[TABLE, 0]}


def await_compaction(mirror: Mirror, start: int) -> None:
    """Until the source has a gap after `start`."""
    def attempt() -> None:
        offsets = table_offsets(mirror.source)
        require(set(range(start, max(offsets))) - offsets, "the source does not compact")

    until(attempt, pause_s=2)


def follow(mirror: Mirror, applications: Applications) -> None:
    await_compaction(mirror, 0)
    # Both log starts lie within a batch.
    corelog(mirror.source, f"topic delete-records {VARIED} --before 7")
    mirror.create()
    mirror.await_copy(applications.topics)
    copied = table_offsets(mirror.target)
    corelog(mirror.source, f"topic delete-records {VARIED} --before 13")
    corelog(mirror.source, f"topic grow {VARIED} --partitions {len(SPREAD_REPLICAS)}")
    formats = list(FORMATS[1:]) if applications.is_old else []
    for fault in mirror.target.chance.sample(FAULTS, len(FAULTS)):
        mirror.target.note(fault.__name__)
        fault(mirror)
        applications.await_progress()
        mirror.await_copy(applications.topics)
        if formats:
            corelog(mirror.source,
                    f"topic alter {UPGRADED} --config message.format.version={formats.pop(0)}")
    assert copied - table_offsets(mirror.target), "the copy was never compacted"


def check_variety(mirror: Mirror, applications: Applications) -> None:
    """The source has all that the comparison is meant to cover."""
    for variety in applications.varieties:
        for topic in (topic for topic in variety.topics if not logs.is_compacted(topic)):
            found = logs.batches(mirror.source, topic)[0]
            magics = {0, 1, 2} if topic == UPGRADED else {
                int(topic.split("-")[1]) if variety.is_old else 2}
            assert {one.magic for one in found} == magics, f"{topic} has other formats"
            assert {one.codec for one in found} == set(variety.codecs), f"{topic} lacks a codec"
    for copier in applications.copiers:
        everything, committed = (logs.consume(mirror.source, [copier.topic], level)
                                 for level in logs.LEVELS)
        assert everything != committed, f"{copier.topic} has no aborted record"


def plant_faults(mirror: Mirror) -> None:
    """The comparison notices each changed field, and a record that the copy has lost."""
    records = logs.consume(mirror.target, [VARIED], logs.COMMITTED)[VARIED, 0]
    first, second, *rest = records
    plants = [(checks.LOST_MESSAGES, []), (checks.DUPLICATES, [second] * 2)] + [
        (checks.INCONSISTENT_OFFSETS, [second._replace(**{name: "other"})])
        for name in second._fields[1:]]
    for anomaly, planted in plants:
        logs.expect_anomaly(anomaly, functools.partial(
            logs.check_records, VARIED, records, [first, *planted, *rest]))
    corelog(mirror.target, f"topic delete-records {VARIED} --partition 0 --before {second.offset}")
    logs.expect_anomaly(checks.LOST_MESSAGES, functools.partial(mirror.compare, [VARIED]))


def move(mirror: Mirror, former: Applications, topics: list[str]) -> dict[str, list[int]]:
    """Promotes the mirror, and returns the positions of the groups."""
    former.leave_backlog()
    promoted = mirror.promote()
    assert set(topics) <= set(promoted), f"only {promoted} are promoted"
    say(f"{mirror.target.name}: {mirror.compare(promoted)} records of {len(promoted)} topics match")
    wanted, found = former.positions(mirror.source), former.positions(mirror.target)
    assert found == wanted, f"the groups are at {found}, and at the source at {wanted}"
    return wanted


def run(mirror: Mirror) -> None:
    former = Applications(mirror.source)
    follow(mirror, former)
    twins, topics = Twins(mirror.source, mirror.target), [*former.topics, TWINS]
    positions = move(mirror, former, topics)
    check_variety(mirror, former)
    plant_faults(mirror)
    twins.check()
    moved = Applications(mirror.target, former)
    moved.check_resumed(positions)
    if isinstance(mirror.source.cluster.brokers[0], CorelogNode):
        back = Mirror("back", mirror.target, mirror.source)
        adopted = back.create("--adopt")["adopted"]
        assert sorted(adopted) == sorted(topics), f"only {adopted} are adopted"
        positions = move(back, moved, topics)
        moved = Applications(back.target, moved)
        moved.check_resumed(positions)
    moved.finish()
    await_health(moved.stage)
