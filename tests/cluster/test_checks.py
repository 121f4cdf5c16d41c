"""Plants faults in small histories, and expects the checkers to name each."""

import functools
import math
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from . import checks
from .checks import (
    Anomaly,
    Batch,
    Delivery,
    Fate,
    Replica,
    Transaction,
    Verdict,
    Version,
    check_acknowledged,
    check_claims,
    check_copy,
    check_delivered,
    check_elections,
    check_exit,
    check_explained,
    check_finished,
    check_ids,
    check_log,
    check_offset,
    check_present,
    check_progress,
    check_redeliveries,
    check_replicas,
    check_schemas,
    check_sequence,
    check_topics,
    check_transactions,
)

PRODUCER = 7
VERSION = Version("s", 1, 1, "a")
DELIVERY = Delivery("w", 0, 5, 5, since=2.0)


def log(*entries: int | str, aborted: tuple[int, ...] = ()) -> Replica:
    """One transactional batch for each entry: a record's number, or "end" for a marker."""
    batches = [
        Batch(offset, offset, 0, 0, PRODUCER, entry == "end",
              ((offset, entry),) if isinstance(entry, int) else ())
        for offset, entry in enumerate(entries)]
    return Replica("a broker", batches, {(PRODUCER, first) for first in aborted})


def ledger(*numbers: int, acknowledged: tuple[int, int] = (2, 2)) -> None:
    records = log(*numbers).committed()
    check_sequence("t-0", records)
    check_present("t-0", records, [acknowledged], "acknowledged")


def after(second: Version, first: Fate = Fate.LIVE) -> None:
    check_ids({VERSION: first, second: Fate.LIVE})


def retried(*aborted: int) -> Replica:
    """Record 1 is written in a transaction at offset 2, and again at offset 4."""
    return log(0, "end", 1, "end", 1, "end", aborted=aborted)


def of_other_epoch() -> Replica:
    replica = log(0, 1)
    replica.batches[1] = replica.batches[1]._replace(leader_epoch=1)
    return replica


def delivered(*numbers: int, position: float = math.inf) -> None:
    check_delivered("t-0", log(0, 1, 2).committed(), {(n, n) for n in numbers}, position)


def crossed(first: Transaction, *visible: tuple[int, ...]) -> None:
    """Transaction 1 has committed and has read transaction 0. Each partition has `visible`."""
    logs = [list(enumerate(numbers)) for numbers in visible]
    check_transactions([first, Transaction(1, True, {0})], logs)


def topics(*shown: dict[str, int]) -> None:
    permitted: dict[str, set[int | None]] = {"altered": {2}, "deleted": {None}, "unsure": {None, 1}}
    check_topics(permitted, {f"broker {number}": one for number, one in enumerate(shown)})


def provoked(loss: str, check: Callable[[], None]) -> None:
    try:
        check()
    except Anomaly as anomaly:
        raise anomaly.after(loss) from None


LOSSES = (checks.HEALTHY_LOSS, checks.LONE_LEADER_LOSS, checks.LATE_SYNC_LOSS,
          checks.MINORITY_DAMAGE_LOSS)


def explained(*kinds: str, exit_code: int = 10, cause: str | None = "disk_full") -> None:
    """A client fails from time 0. Status runs every 10 s, and names one kind of fault or none."""
    verdicts = [Verdict(10 * number, exit_code if kind else 0, frozenset(kind.split()))
                for number, kind in enumerate(kinds, 1)]
    check_explained("c", 0, 30, verdicts, frozenset([cause]) if cause else None)


# The name, the check, and the start of its message or None if it must pass.
CASES: list[tuple[str, Callable[[], None], str | None]] = [
    ("whole-ledger", lambda: ledger(0, 1, 2, 3), None),
    ("loss", lambda: ledger(0, 2, 3), checks.LOST_MESSAGES),
    ("lost-tail", lambda: ledger(0, 1), checks.LOST_MESSAGES),
    *((loss, functools.partial(provoked, loss, lambda: ledger(0, 1)), loss) for loss in LOSSES),
    ("no-loss", lambda: provoked(LOSSES[0], lambda: ledger(0, 0)), checks.DUPLICATES),
    ("offset-once", lambda: check_acknowledged("t-0", [(1, 1), (-1, 2), (-1, 3), (4, 4)]), None),
    ("offset-twice", lambda: check_acknowledged("t-0", [(1, 1), (1, 2)]), checks.LOST_MESSAGES),
    ("duplicate", lambda: ledger(0, 1, 1, 2), checks.DUPLICATES),
    ("reordering", lambda: ledger(0, 2, 1), checks.INCONSISTENT_OFFSETS),
    ("other-offset", lambda: ledger(0, 1, 2, acknowledged=(5, 2)), checks.INCONSISTENT_OFFSETS),
    ("offset-0", lambda: ledger(0, 1, 2, acknowledged=(0, 2)), checks.FALSE_OFFSET_0),
    ("true-offset-0", lambda: ledger(0, 1, 2, acknowledged=(0, 0)), None),
    ("reading", lambda: delivered(0, 1, position=2), None),
    ("skipped", lambda: delivered(0, 2, position=3), checks.STALE_MESSAGES),
    ("never-delivered", lambda: delivered(0, 1), checks.STALE_MESSAGES),
    ("whole-copy", lambda: check_copy("t-0", retried(2).committed(), 2), None),
    ("visible-abort", lambda: check_copy("t-0", retried().committed()), checks.TORN),
    ("hidden-commit", lambda: check_copy("t-0", retried(0, 2).committed()), checks.TORN),
    ("offsets-alone", lambda: check_copy("t-0", retried(2, 4).committed(), 2), checks.TORN),
    ("records-alone", lambda: check_copy("t-0", retried(2).committed(), 1), checks.TORN),
    ("serial", lambda: crossed(Transaction(0, None), (0, 1), (0, 1)), None),
    ("cycle", lambda: crossed(Transaction(0, True, {1}), (0, 1), (0, 1)), checks.CIRCULAR_FLOW),
    ("read-abort", lambda: crossed(Transaction(0, False), (1,), (1,)), checks.ABORTED_READS),
    ("shown-abort", lambda: crossed(Transaction(0, False), (0, 1), (0, 1)), checks.ABORTED_READS),
    ("half", lambda: crossed(Transaction(0, None), (0, 1), (1,)), checks.TORN),
    ("lost-commit", lambda: crossed(Transaction(0, True), (1,), (1,)), checks.LOST_MESSAGES),
    ("twice", lambda: crossed(Transaction(0, True), (0, 1), (0, 0, 1)), checks.DUPLICATES),
    ("equal-replicas", lambda: check_replicas("t-0", [retried(2), retried(2)]), None),
    ("short-replica", lambda: check_replicas("t-0", [log(0, 1), log(0)]), checks.SPLIT_BRAIN),
    ("other-batch", lambda: check_replicas("t-0", [log(0, 1), of_other_epoch()]),
     checks.SPLIT_BRAIN),
    ("other-aborts", lambda: check_replicas("t-0", [retried(2), retried()]), checks.ABORTED_READS),
    ("offset-goes-back", lambda: check_offset("t-0", 5, 4), checks.LOST_MESSAGES),
    ("progress", lambda: check_progress("c", 2, 2), None),
    ("no-progress", lambda: check_progress("c", 1, 2), checks.STUCK),
    ("all-changes", lambda: topics({"altered": 2}, {"altered": 2}), None),
    ("topic-gone", lambda: topics({"altered": 2}, {}), checks.TOPICS_GONE),
    ("old-config", lambda: topics({"altered": 1}), checks.LOST_CHANGES),
    ("undeleted", lambda: topics({"altered": 2, "deleted": 1}), checks.LOST_CHANGES),
    ("other-topics", lambda: topics({"altered": 2}, {"altered": 2, "unsure": 1}),
     checks.SPLIT_BRAIN),
    ("succession", lambda: check_claims([("epoch 1", 1), ("epoch 2", 3), ("epoch 1", 1)]), None),
    ("two-leaders", lambda: check_claims([("epoch 1", 1), ("epoch 1", 3)]), checks.SPLIT_BRAIN),
    ("unclean-record", lambda: check_elections(1, 0), checks.UNCLEAN_ELECTIONS),
    ("unclean-metric", lambda: check_elections(0, 1), checks.UNCLEAN_ELECTIONS),
    ("shared-schema", lambda: after(Version("t", 1, 1, "a")), None),
    ("version-freed", lambda: after(Version("s", 1, 2, "b"), Fate.GONE), None),
    ("id-freed", lambda: after(Version("s", 1, 1, "b"), Fate.GONE), checks.REUSED_IDS),
    ("id-twice", lambda: after(Version("t", 1, 1, "b")), checks.REUSED_IDS),
    ("schema-twice", lambda: after(Version("t", 1, 2, "a")), checks.REUSED_IDS),
    ("version-twice", lambda: after(Version("s", 1, 2, "b")), checks.REUSED_IDS),
    ("deleted-schema", lambda: check_schemas({VERSION: Fate.GONE}, {"b": {}}), None),
    ("lost-schema", lambda: check_schemas({VERSION: Fate.LIVE}, {"b": {}}), checks.LOST_SCHEMAS),
    ("lost-delete", lambda: check_schemas({VERSION: Fate.GONE}, {"b": {VERSION: Fate.LIVE}}),
     checks.LOST_SCHEMAS),
    ("unconfirmed", lambda: check_redeliveries("q", [DELIVERY] * 2, {(1, 5): 1.0}), None),
    ("confirmed", lambda: check_redeliveries("q", [DELIVERY], {(0, 5): 3.0}), None),
    ("redelivered", lambda: check_redeliveries("q", [DELIVERY], {(0, 5): 1.0}), checks.REDELIVERED),
    ("finished", lambda: check_finished("q", [[(5, 0), (-1, 1)]], {(0, 0), (0, 1)}), None),
    ("missed", lambda: check_finished("q", [[(4, 0), (5, 1)]], {(0, 1), (1, 0)}), checks.SKIPPED),
    ("short-failure", lambda: explained("", ""), None),
    ("named-cause", lambda: explained("", "", "disk_full", "", ""), None),
    ("any-cause", lambda: explained("", "", "offline", cause=None), None),
    ("healthy-status", lambda: explained("", "", ""), checks.UNEXPLAINED),
    ("exit-code-0", lambda: explained("", "", "disk_full", exit_code=0), checks.UNEXPLAINED),
    ("other-cause", lambda: explained("", "", "under_min_isr"), checks.UNEXPLAINED),
    ("no-cause", lambda: explained("", "", "under_replicated", cause=None), checks.UNEXPLAINED),
    ("named-once", lambda: explained("disk_full", "", "", ""), checks.UNEXPLAINED),
    ("expected-error", lambda: check_log("b", "INFO up\nERROR disk is full", ["full"]), None),
    ("other-error", lambda: check_log("b", "ERROR damaged", ["full"]), "b logged"),
    ("panic", lambda: check_log("b", "thread panicked: full", ["full"]), checks.CRASHES),
    ("exit", lambda: check_exit("b", 0, ""), checks.CRASHES),
]


@pytest.mark.parametrize("check, expected",
                         [pytest.param(*one[1:], id=one[0]) for one in CASES])
def test_checker(check: Callable[[], None], expected: str | None) -> None:
    if expected is None:
        check()
    else:
        with pytest.raises(AssertionError, match=f"^{re.escape(expected)}"):
            check()


def test_each_anomaly_is_planted_and_listed() -> None:
    readme = Path(__file__).with_name("README.md").read_text()
    for constant, anomaly in vars(checks).items():
        if constant.isupper() and isinstance(anomaly, str):
            assert any(anomaly == case[2] for case in CASES), f"no case plants {anomaly}"
            assert f"| {anomaly} |" in readme, f"README.md does not list {anomaly}"
