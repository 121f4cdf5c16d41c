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
    Arrival,
    Backoff,
    Batch,
    Content,
    Delivery,
    Fate,
    Jump,
    Promise,
    Release,
    Replica,
    Transaction,
    Verdict,
    Version,
    check_acknowledged,
    check_arrivals,
    check_claims,
    check_copy,
    check_delivered,
    check_elections,
    check_exit,
    check_explained,
    check_finished,
    check_ids,
    check_kept,
    check_log,
    check_offset,
    check_pauses,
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
DELIVERY = Delivery("w", 0, 5, 5, since=2.0, until=2.0, attempt=1)
CONTENT = Content(0, b"v", (("h", b"1"), ("h", None)))
PROMISE = Promise(written=100, due=500, content=CONTENT, is_acknowledged=True)
ARRIVAL = Arrival(1, (0, 7), read=510, stamp=500, content=CONTENT)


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


def paused(*got: tuple[int, float], judged: int = 1, confirmed_s: float | None = 0.1) -> None:
    """A worker gets a record with these counts at these times, and releases it at once."""
    deliveries = [DELIVERY._replace(since=at, until=at, attempt=count) for count, at in got]
    releases = {} if confirmed_s is None else {
        one: Release(one.until, one.until + confirmed_s) for one in deliveries}
    assert check_pauses("q", Backoff(1000, 3000), deliveries, releases) == judged


def scheduled(*arrivals: Arrival, is_acknowledged: bool | None = True) -> None:
    promises = {1: PROMISE._replace(is_acknowledged=is_acknowledged)}
    check_arrivals("t", promises, arrivals, [])
    check_kept("t", promises, arrivals)


def changed(**fields: object) -> None:
    scheduled(ARRIVAL._replace(content=CONTENT._replace(**fields)))


def jumped(ms: int, began: float, ended: float = math.inf, *, read: int, stamp: int) -> None:
    """A record that is written at 100 and due at 500 arrives in spite of a jump."""
    check_arrivals("t", {1: PROMISE}, [ARRIVAL._replace(read=read, stamp=stamp)],
                   [Jump(ms, (began, began + 1), (ended - 1, ended))])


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
    ("whole-pauses", lambda: paused((1, 0), (2, 1), (3, 3), (4, 6), judged=3), None),
    ("short-pause", lambda: paused((1, 0), (2, 0.8)), checks.SHORT_PAUSES),
    ("same-pause", lambda: paused((1, 0), (2, 1), (3, 2)), checks.SHORT_PAUSES),
    ("short-maximum", lambda: paused((3, 0), (4, 2.8)), checks.SHORT_PAUSES),
    ("repeated-count", lambda: paused((1, 0), (1, 0.5), (2, 1)), None),
    ("failed-release", lambda: paused((1, 0), (2, 0.5), judged=0, confirmed_s=None), None),
    ("slow-release", lambda: paused((1, 0), (2, 0.5), judged=0, confirmed_s=1), None),
    ("on-time", lambda: scheduled(ARRIVAL), None),
    ("read-again", lambda: scheduled(ARRIVAL, Arrival(1, (0, 7), 600)), None),
    ("sent-again", lambda: scheduled(ARRIVAL, Arrival(1, (0, 8), 600)), checks.DUPLICATES),
    ("never-sent", lambda: scheduled(), checks.LOST_MESSAGES),
    ("unsure-absent", lambda: scheduled(is_acknowledged=None), None),
    ("unsure-once", lambda: scheduled(ARRIVAL, is_acknowledged=None), None),
    ("unsure-twice", lambda: scheduled(ARRIVAL, Arrival(1, (1, 7), 600), is_acknowledged=None),
     checks.DUPLICATES),
    ("aborted-absent", lambda: scheduled(is_acknowledged=False), None),
    ("aborted-sent", lambda: scheduled(ARRIVAL, is_acknowledged=False), checks.ABORTED_READS),
    ("other-key", lambda: scheduled(ARRIVAL._replace(number=2)), checks.ALTERED),
    ("other-value", lambda: changed(value=None), checks.ALTERED),
    ("other-headers", lambda: changed(headers=(("h", b"1"),)), checks.ALTERED),
    ("other-partition", lambda: changed(partition=1), checks.ALTERED),
    ("read-early", lambda: scheduled(Arrival(1, (0, 7), 499)), checks.EARLY),
    ("sent-early", lambda: scheduled(ARRIVAL._replace(stamp=499)), checks.EARLY),
    ("by-the-jump", lambda: jumped(300, 150, read=200, stamp=500), None),
    ("beyond-the-jump", lambda: jumped(300, 150, read=199, stamp=500), checks.EARLY),
    ("before-the-jump", lambda: jumped(300, 250, read=240, stamp=500), checks.EARLY),
    ("by-another-node", lambda: jumped(300, 150, read=200, stamp=200), checks.EARLY),
    ("due-in-the-jump", lambda: jumped(300, 150, 200, read=300, stamp=210), None),
    ("due-after-the-jump", lambda: jumped(300, 150, 190, read=300, stamp=500), checks.EARLY),
    ("written-after-the-jump", lambda: jumped(900, 10, 90, read=300, stamp=500), checks.EARLY),
    ("behind", lambda: jumped(-300, 50, read=800, stamp=500), None),
    ("early-behind", lambda: jumped(-300, 50, read=600, stamp=300), checks.EARLY),
    ("due-before-the-step-back", lambda: jumped(-300, 505, read=510, stamp=208), None),
    ("early-after-the-step-back", lambda: jumped(-300, 150, read=400, stamp=100), checks.EARLY),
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
