"""A cluster of 0.3.0 with tiers, backups, a mirror and a queue is upgraded node by node."""

import contextlib
from pathlib import Path

from . import checks
from .admin import PATIENCE_S, require, until
from .client import LEDGER, SPREAD_REPLICAS
from .commands import ask, await_health, corelog, expect_refusal
from .mirroring.mirror import Mirror
from .mirroring.sites import open_source
from .nodes import Node, kill_together
from .plans import staged
from .queue_stage import QueueStage
from .scheduling.clocks import now_ms
from .scheduling.ledger import HOLDING_REPLICAS, Schedule, Writer
from .tiering.estate import await_backup, committed
from .tiering.history import History
from .tiering.sites import (
    BACKUPS,
    SETTINGS,
    SINGLE,
    THREE,
    VERIFY,
    SharedDirectory,
    await_offload,
    expect_store_errors,
    tier,
)
from .upgrading import TIERS, UNPRUNED, leading, restart
from .workload import Ledger

MIRRORED, HOLDING, TARGET, MAILS = "mirrored", "later", "due", "mails"
MIRRORED_PARTITIONS = 2
# A rolling restart that takes longer is repeated, with records that wait twice as long.
DELAY_S = 90

ARGUMENTS = THREE | {"make": SharedDirectory, "is_loaded": True, "settings": UNPRUNED | SETTINGS,
                     "corelog_settings": BACKUPS}


class Services:
    """Adds tiers, a topic that has only backups, and a mirror to the workload and the queue.

    The mirror's source stays with the earlier release.
    """

    def __init__(self, stage: QueueStage) -> None:
        assert stage.running is not None
        self.stage = stage
        tier(stage, LEDGER, local_ms=5000, segment_ms=10_000)
        self.tiered, self.saved = History.in_both_tiers(stage, "tiered"), History(stage, "saved")
        source = open_source(stage, SINGLE)
        source.admin.create(MIRRORED, [(1,)] * MIRRORED_PARTITIONS)
        self.ledger = Ledger(source.cluster, MIRRORED, MIRRORED_PARTITIONS)
        stage.running.callback(self.ledger.over.set)
        self.ledger.start()
        self.mirror = Mirror("standby", source, stage)
        self.mirror.create(f"--topics {MIRRORED}")

    def use(self) -> None:
        """The present leaders upload, copy and write dead letters, and serve all older records."""
        stage, queue = self.stage, self.stage.queue
        rejected = len(queue.rejected)
        self.saved.write()
        self.tiered.write()
        self.tiered.offload()
        await_offload(stage, LEDGER)
        for history in (self.tiered, self.saved):
            history.check()
        stage.workload.check_ledger()
        self.check_copy()
        until(lambda: require(len(queue.rejected) > rejected, "no further job is rejected"))
        queue.check_letters()

    def check_copy(self) -> None:
        self.ledger.await_progress()
        acknowledged = [list(records) for records in self.ledger.acknowledged]
        self.mirror.await_copy([MIRRORED])
        for index, records in enumerate(committed(self.stage, MIRRORED)):
            name = f"the copy of {MIRRORED}-{index}"
            checks.check_sequence(name, records)
            checks.check_present(name, records, acknowledged[index], "acknowledged")

    def promote(self) -> None:
        self.check_copy()
        self.ledger.finish()
        self.mirror.await_copy([MIRRORED])
        assert self.mirror.promote() == [MIRRORED]
        assert self.mirror.compare([MIRRORED]) == self.ledger.sent * MIRRORED_PARTITIONS
        self.mirror.source.check_logs()

    def restore(self) -> None:
        """Ends the cluster. A new node gets all that either release has saved."""
        stage, cluster = self.stage, self.stage.cluster
        topics = (LEDGER, MIRRORED, stage.queue.name, f"dlq.{stage.queue.name}", TARGET)
        logs = {topic: committed(stage, topic) for topic in topics}
        await_backup(stage)
        corelog(stage, VERIFY)
        await_health(stage)
        stage.check_logs()
        stage.queue.close()
        stage.workload.close()
        kill_together(cluster.nodes)
        heir = open_source(stage, SINGLE | {"corelog_settings": cluster.corelog_settings},
                           "restored", cluster.binary)
        expect_store_errors(heir)
        corelog(heir, "cluster restore --take-over")
        for topic, saved in logs.items():
            restored = committed(heir, topic)
            for index, (found, wanted) in enumerate(zip(restored, saved, strict=True)):
                # A restored scheduler sends the records of the last grace periods again.
                repeats = {one[1] for one in found[len(wanted):]} if topic == TARGET else set()
                assert repeats <= {one[1] for part in saved for one in part}, f"{topic}: {repeats}"
                checks.expect(found[:len(wanted) if repeats else None] == wanted,
                              checks.LOST_MESSAGES,
                              f"{topic}-{index} has {len(found)} records for {len(wanted)}")
        for history in (self.tiered, self.saved):
            history.stage = heir
            history.check()
        heir.check_logs()
        stage.close()


def expect_no_holding_topic(stage: QueueStage, leader: Node, earlier: list[Node]) -> None:
    """`leader` leads the quorum, and `earlier` are the nodes that are not upgraded yet."""
    target = f"delivery.target.topic={stage.queue.name}"
    for through in stage.cluster.brokers:
        if leader not in earlier:
            reason = f"of corelog.version, but broker {earlier[0].id} supports levels"
        elif through not in earlier:
            reason = "the active controller runs an earlier release; upgrade all nodes first"
        else:
            reason = "Unknown topic config: delivery.target.topic"
        for words in (f"topic create {HOLDING} --config", "config set topic saved"):
            expect_refusal(stage, f"{words} {target}", reason, through)


def upgrade(stage: QueueStage, services: Services, binary: Path) -> None:
    """Each release leads after the other one, and follows it."""
    stage.cluster.binary, earlier = binary, stage.cluster.nodes
    while earlier:
        node = earlier.pop(0)
        restart(stage, node, binary)
        for leader in (node, *earlier[:1]):
            with leading(stage, leader):
                if earlier:
                    expect_no_holding_topic(stage, leader, earlier)
                services.use()
        if len(earlier) == 1:
            await_backup(stage)


def begin_schedule(stage: QueueStage) -> Schedule:
    """A broker that applied the holding topic's retention would delete waiting records."""
    assert stage.running is not None
    stage.admin.create(TARGET, SPREAD_REPLICAS)
    corelog(stage, f"topic create {HOLDING} --partitions {len(HOLDING_REPLICAS)} "
                   f"--config delivery.target.topic={TARGET} --config retention.ms=1s "
                   "--config segment.ms=10s")
    schedule = Schedule(stage.admin, HOLDING, TARGET, ["librdkafka"])
    stage.running.callback(schedule.close)
    for client in (schedule.reader, *schedule.writers):
        client.start()
    schedule.await_progress()
    return schedule


def wait_through_restarts(stage: QueueStage, schedule: Schedule, delay_s: int) -> bool:
    """Whether a record in each holding partition was still waiting after the last restart."""
    due = now_ms() + delay_s * 1000
    with contextlib.closing(Writer(schedule, "librdkafka")) as writer:
        writer.write([schedule.promise(delay_s * 1000) for _ in HOLDING_REPLICAS])
    for node in stage.cluster.nodes:
        stage.note(f"{node} restarts")
        node.restart()
        stage.admin.await_voters()
        stage.admin.settle()
        schedule.await_progress()
    has_waited = now_ms() < due
    stage.check()
    schedule.check(delay_s + PATIENCE_S)
    return has_waited


def fail_job(stage: QueueStage) -> None:
    corelog(stage, f"consume {MAILS} --share-group {MAILS} -n 1 --exec false")


def await_waiting_job(stage: QueueStage) -> None:
    def attempt() -> None:
        found, = ask(stage, f"group describe {MAILS}")["partitions"]
        require(found["waiting"] == 1, f"{MAILS} has {found}")

    until(attempt, pause_s=1)


def leave_waiting_job(stage: QueueStage) -> None:
    corelog(stage, f"queue create {MAILS} --partitions 1 --backoff 1h --delivery-limit 2")
    corelog(stage, f"produce {MAILS}", given="failing\n")
    fail_job(stage)
    await_waiting_job(stage)


def expect_waiting_job(stage: QueueStage) -> None:
    """A new job passes it. It has kept its delivery count, so its next failure is its last."""
    await_waiting_job(stage)
    corelog(stage, f"produce {MAILS}", given="new\n")
    assert (job := corelog(stage, f"consume {MAILS} --share-group {MAILS} -n 1")) == "new\n", job
    corelog(stage, f"config set group {MAILS} share.delivery.backoff.ms=100")
    fail_job(stage)
    until(lambda: require(corelog(stage, f"consume dlq.{MAILS}") == "failing\n", "no dead letter"))


@staged("full-upgrade", kind=QueueStage, release=TIERS, is_checked=False, **ARGUMENTS)
def test_full_upgrade(binary: Path, stage: QueueStage) -> None:
    services = Services(stage)
    services.use()
    await_backup(stage)
    upgrade(stage, services, binary)

    corelog(stage, f"config set group {stage.queue.name} share.delivery.backoff.ms=200")
    leave_waiting_job(stage)
    schedule, delay_s = begin_schedule(stage), DELAY_S
    while not wait_through_restarts(stage, schedule, delay_s):
        delay_s *= 2
    expect_waiting_job(stage)
    services.use()

    stage.note(schedule.finish())
    schedule.close()
    services.promote()
    stage.check()
    stage.finish()
    services.restore()
