"""Plants an early, a lost and a doubled record in a real cluster. The ledger must name each."""

import contextlib
from collections.abc import Callable

import pytest

from tests.clients.python.protocol import Record

from .. import checks
from ..admin import require, until
from ..client import LEDGER_REPLICAS
from ..plans import staged
from ..stage import Stage
from . import schedulers
from .ledger import HOLDING_REPLICAS, Schedule

HOUR_MS = 3_600_000


def await_number(schedule: Schedule, record: Record, times: int = 1) -> None:
    def attempt() -> None:
        schedule.reader.check_health()
        numbers = [one.number for one in list(schedule.reader.arrivals)]
        require(numbers.count(int(record.key)) >= times, f"only {numbers} have arrived")

    until(attempt)


def forge(schedule: Schedule, record: Record) -> None:
    """Writes the record straight to the target, just as a scheduler would send it."""
    content = schedule.promises[int(record.key)].content
    copy = Record(content.value, record.key, content.partition, list(content.headers))
    schedule.writers[0].adapter.produce(schedule.target, [copy], idempotent=True)


def early(_: Stage, schedule: Schedule) -> Record:
    record = schedule.promise(HOUR_MS)
    schedule.writers[0].write([record])
    forge(schedule, record)
    await_number(schedule, record)
    return record


def doubled(_: Stage, schedule: Schedule) -> Record:
    record = schedule.promise(0)
    schedule.writers[0].write([record])
    await_number(schedule, record)
    forge(schedule, record)
    await_number(schedule, record, times=2)
    return record


def lost(stage: Stage, schedule: Schedule) -> Record:
    """Its scheduler is replaced, since it may hold the record in memory."""
    writer, record = schedule.writers[0], schedule.promise(0)
    node = stage.cluster.broker(HOLDING_REPLICAS[record.partition][0])
    with schedulers.replaced(stage, node):
        offset, = writer.write([record])
        writer.adapter.trim(schedule.holding, offset + 1, record.partition)
    # One of these follows it in its partition, and is due later.
    later = [schedule.promise(0) for _ in HOLDING_REPLICAS]
    writer.write(later)
    for one in later:
        await_number(schedule, one)
    return record


@staged("planted", "combined", quick=True, is_loaded=False, is_isolated=False)
@pytest.mark.parametrize("plant, verdict", [
    (early, checks.EARLY + ": .* has record {} at"),
    (lost, checks.LOST_MESSAGES + r": .* lacks 1 scheduled records, first the numbers \[{}\]"),
    (doubled, checks.DUPLICATES + ": .* has record {} at"),
], ids=["early", "lost", "doubled"])
def test_planted(stage: Stage, plant: Callable[[Stage, Schedule], Record], verdict: str) -> None:
    name = plant.__name__
    with contextlib.closing(Schedule(stage.admin, f"{name}-later", name, ["librdkafka"])) as ledger:
        stage.admin.create(ledger.target, LEDGER_REPLICAS, min_insync_replicas=2)
        ledger.create()
        ledger.reader.start()
        ledger.writers[0].write([ledger.promise() for _ in HOLDING_REPLICAS])
        ledger.check()
        record = plant(stage, ledger)
        with pytest.raises(checks.Anomaly, match="^" + verdict.format(int(record.key))):
            ledger.check(seconds=0)
