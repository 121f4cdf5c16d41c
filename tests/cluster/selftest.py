"""Plants faults in small histories, and expects the checkers to name each."""

from collections.abc import Callable

from report import Report

from .checks import (
    Batch,
    Replica,
    check_copy,
    check_log,
    check_offset,
    check_present,
    check_replicas,
    check_sequence,
)

PRODUCER = 7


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


def retried(*aborted: int) -> Replica:
    """Record 1 is written in a transaction at offset 2, and again at offset 4."""
    return log(0, "end", 1, "end", 1, "end", aborted=aborted)


def of_other_epoch() -> Replica:
    replica = log(0, 1)
    replica.batches[1] = replica.batches[1]._replace(leader_epoch=1)
    return replica


# The name, the check, and a part of its message or None if it must pass.
CASES: list[tuple[str, Callable[[], None], str | None]] = [
    ("whole-ledger", lambda: ledger(0, 1, 2, 3), None),
    ("loss", lambda: ledger(0, 2, 3), "lost"),
    ("lost-tail", lambda: ledger(0, 1), "lost record 2"),
    ("duplicate", lambda: ledger(0, 1, 1, 2), "duplicated"),
    ("reordering", lambda: ledger(0, 2, 1), "reordered"),
    ("other-offset", lambda: ledger(0, 1, 2, acknowledged=(5, 2)), "acknowledged at offset 5"),
    ("whole-copy", lambda: check_copy("t-0", retried(2).committed(), 2), None),
    ("visible-abort", lambda: check_copy("t-0", retried().committed()), "torn"),
    ("hidden-commit", lambda: check_copy("t-0", retried(0, 2).committed()), "torn"),
    ("offsets-alone", lambda: check_copy("t-0", retried(2, 4).committed(), 2), "torn"),
    ("records-alone", lambda: check_copy("t-0", retried(2).committed(), 1), "torn"),
    ("equal-replicas", lambda: check_replicas("t-0", [retried(2), retried(2)]), None),
    ("short-replica", lambda: check_replicas("t-0", [log(0, 1), log(0)]), "diverges"),
    ("other-batch", lambda: check_replicas("t-0", [log(0, 1), of_other_epoch()]), "diverges"),
    ("other-aborts", lambda: check_replicas("t-0", [retried(2), retried()]), "aborted"),
    ("offset-goes-back", lambda: check_offset("t-0", 5, 4), "went back"),
    ("expected-error", lambda: check_log("b", "INFO up\nERROR disk is full", ["full"]), None),
    ("other-error", lambda: check_log("b", "ERROR damaged", ["full"]), "damaged"),
    ("panic", lambda: check_log("b", "thread panicked: full", ["full"]), "panicked"),
]


def check_cases() -> None:
    for name, check, expected in CASES:
        try:
            check()
        except AssertionError as fault:
            assert expected is not None and expected in str(fault), f"{name}: {fault}"
        else:
            assert expected is None, f"{name} was not detected"


def run(report: Report) -> None:
    report.test("checkers/planted-faults", check_cases)
