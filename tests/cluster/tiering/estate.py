"""All that a restore must bring back, and the checks of the restored cluster."""

import contextlib
import secrets
import time
from typing import Any

from confluent_kafka import KafkaError, Producer

from .. import checks, registry
from ..admin import PATIENCE_S, require, until
from ..checks import Numbered
from ..client import INDEXES, LEDGER, SPREAD_REPLICAS, Client
from ..commands import ask, corelog
from ..crossing import Crossing
from ..mirroring.applications import COMPACTED, Writer
from ..mirroring.logs import ends
from ..nodes import scrape
from ..queues import Queue
from ..stage import Stage
from ..workload import compare, member
from .sites import await_offload, tier, topic_id

# `java-copy` and `table` have only backups.
TIERED = (LEDGER, "rdkafka-copy", Crossing.topic)
COPIES = ("rdkafka-copy", "java-copy")
LISTINGS = ("user list", "acl list", "quota list", "config get group queue",
            "config get broker all log.retention.ms",
            "config get topic table cleanup.policy segment.ms",
            f"config get topic {LEDGER} remote.storage.enable local.retention.ms")
UNSAVED = "corelog_backup_unsaved_seconds"
# A change begins to age at the next check of its partition.
NOTICE_S = 3


def tier_workload(stage: Stage) -> None:
    for topic in TIERED:
        tier(stage, topic, local_ms=5000, segment_ms=10_000)
    await_offload(stage, *TIERED)


def committed(stage: Stage, topic: str) -> list[list[Numbered]]:
    """The records of each partition, on which its replicas agree."""
    found = stage.admin.await_partitions(topic, lambda one: one.leader >= 0)
    return [compare(stage.admin, one).committed() for one in found]


def await_backup(stage: Stage) -> None:
    """Until the metrics say that the store has every change up to now."""
    since = time.monotonic() + NOTICE_S

    def attempt() -> None:
        elapsed = time.monotonic() - since
        ages = [scrape(node)[UNSAVED] for node in stage.cluster.brokers]
        require(max(ages) < elapsed, f"changes have been unsaved for {ages} s")

    until(attempt, pause_s=1)


def register(stage: Stage, name: str) -> int:
    body = {"schema": registry.schema(name)}
    return int(registry.call(stage.cluster.broker(1), "POST", "/subjects/a/versions", body)["id"])


class Estate:
    """Adds to the workload of a stage, which keeps running, and waits for the backup."""

    def __init__(self, stage: Stage) -> None:
        self.workload, self.password = stage.workload, secrets.token_hex(12)
        self.queue = self.leave_backlog(stage)
        self.table = self.fill_table(stage)
        corelog(stage, "user add alice --password-file -", given=self.password)
        corelog(stage, "acl add --principal alice --topic table --operation write")
        corelog(stage, "quota set --user alice producer_byte_rate=5MiB")
        corelog(stage, "config set broker all log.retention.ms=30d")
        self.schema_id = register(stage, "before")
        self.schemas = registry.fates_at(stage.cluster.broker(1))
        self.ids = {topic: topic_id(stage, topic) for topic in (*TIERED, *COPIES, "table")}
        self.transactions = self.workload.crossing.ended()
        self.logs = {topic: committed(stage, topic) for topic in {*TIERED, *COPIES}}
        self.listings = {words: ask(stage, words) for words in LISTINGS}
        self.acknowledged = [list(one) for one in self.workload.ledger.acknowledged]
        self.offsets = list(self.workload.reader.committed)
        await_backup(stage)

    @staticmethod
    def leave_backlog(stage: Stage) -> Queue:
        """The unfinished jobs are only in the store."""
        with contextlib.closing(Queue(stage.admin, kinds=["librdkafka"])) as queue:
            queue.start()
            queue.await_progress()
            queue.pause(True)
            queue.writer.await_count(queue.writer.successes, queue.writer.sent + 20)
            queue.writer.finish()
        tier(stage, queue.name)
        await_offload(stage, queue.name)
        return queue

    @classmethod
    def fill_table(cls, stage: Stage) -> dict[str, str]:
        stage.admin.create("table", SPREAD_REPLICAS[:1], **COMPACTED)
        writer = Writer(stage)
        writer.write("table", "often", "once", "deleted")
        writer.producer.produce("table", None, "deleted")

        def attempt() -> None:
            writer.write("table", "often")
            require(corelog(stage, "consume table -n 1 -f %o").strip() != "0", "no compaction")

        until(attempt, pause_s=1)
        assert set(table := cls.read_table(stage)) == {"often", "once"}, table
        return table

    @staticmethod
    def read_table(stage: Stage) -> dict[str, str]:
        """The last offset and value of each key that is not deleted."""
        lines = corelog(stage, r"consume table -f %k=%o:%v\n").split()
        last = dict(line.split("=") for line in lines)
        return {key: value for key, value in last.items() if not value.endswith(":")}

    def check(self, stage: Stage, report: Any) -> None:
        self.check_ledger(stage, report)
        self.check_transactions(stage)
        assert {topic: topic_id(stage, topic) for topic in self.ids} == self.ids
        assert (table := self.read_table(stage)) == self.table, f"{table} for {self.table}"
        for words, before in self.listings.items():
            assert (found := ask(stage, words)) == before, f"{words}: {found} for {before}"
        self.check_group(stage)
        self.check_queue(stage)
        self.check_login(stage)
        for node in stage.cluster.brokers:
            checks.expect(registry.fates_at(node) == self.schemas, checks.LOST_SCHEMAS, str(node))
        checks.expect(register(stage, "after") > self.schema_id + 1, checks.REUSED_IDS, "no leap")

    def check_ledger(self, stage: Stage, report: Any) -> None:
        """It has all that was saved, at the acknowledged offsets, and ends as reported."""
        reported, = (one["partitions"] for one in report["topics"] if one["name"] == LEDGER)
        for index, records in enumerate(committed(stage, LEDGER)):
            name, acknowledged = f"{LEDGER}-{index}", self.workload.ledger.acknowledged[index]
            checks.check_sequence(name, records)
            checks.check_present(name, records, self.acknowledged[index], "saved")
            checks.check_present(name, records, acknowledged[:len(records)], "acknowledged")
            assert reported[index]["end_offset"] == len(records), reported
            stage.note(f"{name} has {len(records)} of {len(acknowledged)} acknowledged records")

    def check_transactions(self, stage: Stage) -> None:
        """A transaction that was left open would stop these reads."""
        logs = {topic: committed(stage, topic) for topic in self.logs}
        checks.check_transactions(self.transactions, logs[Crossing.topic])
        for topic, saved in self.logs.items():
            for index, records in enumerate(logs[topic]):
                checks.check_present(f"{topic}-{index}", records, saved[index], "saved")
                if topic in COPIES:
                    checks.check_copy(f"{topic}-{index}", records)
        for copier in self.workload.copiers:
            count = len(logs[copier.topic][0])
            Writer(stage, copier.transactional_id).write(copier.topic, str(count))
            checks.check_copy(copier.topic, committed(stage, copier.topic)[0], count + 1)

    def check_group(self, stage: Stage) -> None:
        """A member continues at the group's offset, and gets a new record."""
        group, last = self.workload.reader.group, ends(stage, LEDGER)
        offsets = stage.admin.committed(group, LEDGER, INDEXES)
        for saved, found, end in zip(self.offsets, offsets, last, strict=True):
            assert 0 < saved <= found <= end, f"{group} is at {found}, outside {saved} to {end}"
        Writer(stage).write(LEDGER, str(last[0]))
        with contextlib.closing(member(Client(stage.cluster, "heir"), group)) as consumer:
            consumer.subscribe([LEDGER])
            numbers = []
            while last[0] not in numbers:
                one = consumer.poll(PATIENCE_S)
                assert one is not None and not one.error(), f"{group} stalls after {numbers}"
                numbers += [int(one.key())] if one.partition() == 0 else []
        assert numbers == list(range(offsets[0], last[0] + 1)), numbers

    def check_queue(self, stage: Stage) -> None:
        """Workers get the backlog and new jobs, and no finished job."""
        former = self.queue
        with contextlib.closing(Queue(stage.admin, kinds=["librdkafka"])) as queue:
            queue.finished, queue.confirmed = former.finished, former.confirmed
            queue.writer.sent = former.writer.sent
            queue.writer.acknowledged = former.writer.acknowledged
            queue.start()
            queue.await_progress()
            stage.note(queue.finish())

    def check_login(self, stage: Stage) -> None:
        address = str(stage.cluster.broker(1).settings["listeners"]).rpartition("//")[2]
        producer, errors = Producer({
            "bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT", "log_level": 0,
            "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice",
            "sasl.password": self.password}), []
        for topic in ("table", LEDGER):
            producer.produce(topic, "new", "new", 0, lambda error, _: errors.append(error))
            assert not producer.flush(PATIENCE_S), "alice cannot log in"
        assert errors == [None, KafkaError.TOPIC_AUTHORIZATION_FAILED], errors
