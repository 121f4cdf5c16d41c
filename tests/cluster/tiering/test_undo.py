"""An operator undoes mistakes as docs/undo.md says, on three loaded nodes with MinIO."""

import time

from .. import checks, faults
from ..admin import EARLIEST, require, until
from ..client import LEDGER, SPREAD_REPLICAS
from ..commands import ask, corelog, expect_refusal, lines
from ..crossing import Crossing
from ..mirroring.applications import COMPACTED
from ..mirroring.logs import ends
from ..stage import Stage
from .estate import await_backup, committed
from .sites import VERIFY, await_offload, tier, topic_id
from .test_disasters import loaded, prepare

RECORDS = lines(range(1000))


def now() -> str:
    """A time that lies after all earlier steps, and before all later ones."""
    time.sleep(1)
    moment = f"@{time.time_ns() // 1_000_000}"
    time.sleep(1)
    return moment


def fill(stage: Stage, topic: str) -> None:
    prepare(stage)
    stage.admin.create(topic, SPREAD_REPLICAS[:1])
    corelog(stage, f"produce {topic}", given=RECORDS)


def position(stage: Stage, group: str, topic: str) -> int:
    return stage.admin.committed(group, topic, [0])[0]


def table(stage: Stage, topic: str) -> dict[str, str]:
    return dict(line.split("=") for line in corelog(stage, rf"consume {topic} -f %k=%v\n").split())


@loaded("undo")
def test_a_deletion(stage: Stage) -> None:
    """The node that keeps the store's catalog is killed after the mistake."""
    fill(stage, "invoices")
    corelog(stage, "group reset billing --topic invoices --to 600")
    old = topic_id(stage, "invoices")
    await_backup(stage)
    corelog(stage, "topic delete invoices")
    faults.kill(stage, stage.cluster.broker(1))
    stage.admin.settle()

    def is_listed() -> None:
        rows = ask(stage, "topic history invoices")["topics"]
        require([one["id"] for one in rows if one["deleted_ms"]] == [old], str(rows))

    until(is_listed, pause_s=1)
    corelog(stage, "topic restore invoices --dry-run")
    corelog(stage, "topic restore invoices --groups")
    assert corelog(stage, "consume invoices") == RECORDS
    assert position(stage, "billing", "invoices") == 600
    assert topic_id(stage, "invoices") != old


@loaded("undo")
def test_a_wrong_retention(stage: Stage) -> None:
    """The records were only in the store."""
    fill(stage, "clicks")
    tier(stage, "clicks")
    await_offload(stage, "clicks")
    before = now()
    corelog(stage, "topic alter clicks --config retention.ms=1000")
    until(lambda: require(ends(stage, "clicks", EARLIEST) == [1000], "records are left"), pause_s=1)
    await_backup(stage)
    expect_refusal(stage, f"topic restore clicks --as-of {before}", "--as")
    corelog(stage, f"topic restore clicks --as-of {before} --as clicks-before")
    assert corelog(stage, "consume clicks-before") == RECORDS


@loaded("undo")
def test_a_reset(stage: Stage) -> None:
    fill(stage, "visits")
    corelog(stage, "group reset audit --topic visits --to 60")
    before = now()
    corelog(stage, "group reset audit --topic visits --to latest")
    await_backup(stage)
    corelog(stage, f"group restore audit --as-of {before}")
    assert position(stage, "audit", "visits") == 60


@loaded("undo")
def test_bad_writes(stage: Stage) -> None:
    """They last until compaction has removed the good values, and the backup has followed."""
    prepare(stage)
    stage.admin.create("prices", SPREAD_REPLICAS[:1], **COMPACTED)
    good = {f"item{number}": str(number) for number in range(20)}

    def write(values: dict[str, str]) -> None:
        text = "".join(f'{{"key": "{key}", "value": "{value}"}}\n' for key, value in values.items())
        corelog(stage, "produce prices -f json", given=text)

    def overwrite() -> None:
        write(dict.fromkeys(good, "wrong"))
        require(set(corelog(stage, "consume prices").split()) == {"wrong"}, "no compaction")

    write(good)
    await_backup(stage)
    before = now()
    until(overwrite, pause_s=1)
    await_backup(stage)
    corelog(stage, "topic delete prices")
    corelog(stage, f"topic restore prices --as-of {before}")
    assert table(stage, "prices") == good


@loaded("undo")
def test_the_ledger_of_a_time(stage: Stage) -> None:
    """Its writers go on, so the time lies inside an object, and inside transactions."""
    prepare(stage)
    acknowledged = [list(one) for one in stage.workload.ledger.acknowledged]
    transactions, before = stage.workload.crossing.ended(), now()
    sent = stage.workload.ledger.sent
    stage.workload.await_progress()
    await_backup(stage)
    for topic in (LEDGER, Crossing.topic):
        corelog(stage, f"topic restore {topic} --as-of {before} --as {topic}-before")
    for index, records in enumerate(committed(stage, f"{LEDGER}-before")):
        checks.check_sequence(f"{LEDGER}-{index}", records)
        checks.check_present(f"{LEDGER}-{index}", records, acknowledged[index], "acknowledged")
        assert len(records) <= sent, f"{len(records)} records, of which {sent} were sent by then"
    checks.check_transactions(transactions, committed(stage, f"{Crossing.topic}-before"))
    corelog(stage, VERIFY)
