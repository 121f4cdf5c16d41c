"""A site is lost with unmirrored records and open transactions, and returns."""

import functools

from .. import checks
from ..admin import require, until
from ..client import INDEXES, LEDGER, SPREAD_REPLICAS
from ..commands import await_health, corelog
from ..migration.state import IDLE_GROUP, commit_idle_group
from ..nodes import kill_together
from ..security import CLIENT
from ..stage import Stage
from . import logs
from .applications import Writer
from .mirror import Mirror

# The copy lacks the ledger's last records, and nothing of SETTLED. The other two have an open
# transaction, which only in DECIDED the source has committed.
TOPICS = DECIDED, _, SETTLED, UNDECIDED = "decided", LEDGER, "settled", "undecided"
DIVERGED = (DECIDED, LEDGER)


def expect_keys(stage: Stage, *keys: str) -> None:
    """Each topic has these committed records in partition 0."""
    def attempt() -> None:
        found = logs.consume(stage, TOPICS, logs.COMMITTED)
        for topic in TOPICS:
            read = tuple(one.value.decode() for one in found[topic, 0])
            require(read == keys, f"{topic} has {read}, not {keys}")

    until(attempt)


def write_all(stage: Stage, key: str) -> dict[str, Writer]:
    plain = Writer(stage)
    writers = {topic: Writer(stage, topic) if topic in (DECIDED, UNDECIDED) else plain
               for topic in TOPICS}
    for topic, writer in writers.items():
        writer.write(topic, key)
    return writers


def fail_over(mirror: Mirror) -> None:
    source, target = mirror.source, mirror.target
    # The clients get their rights at the target from the mirror.
    corelog(target, f"acl remove --principal {CLIENT} --yes")
    for topic in TOPICS:
        source.admin.create(topic, SPREAD_REPLICAS)
    writers = write_all(source, "first")
    commit_idle_group(source.admin)
    mirror.create()
    mirror.await_copy(TOPICS)
    assert (errors := Writer(target).send(LEDGER, "early")) == ["POLICY_VIOLATION"], errors
    # In the empty partitions the group is ahead of the copy.
    until(lambda: require((found := target.admin.committed(IDLE_GROUP, LEDGER, INDEXES))
                          == [1, 0, 0], f"the group is at {found}"))
    # Only now, since offsets wait for open transactions.
    for topic in (DECIDED, UNDECIDED):
        assert not writers[topic].send(topic, "open")
    mirror.await_copy(TOPICS)
    with mirror.cut():
        writers[LEDGER].write(LEDGER, "unmirrored")
        writers[DECIDED].commit()
        logs.expect_anomaly(checks.LOST_MESSAGES, functools.partial(mirror.compare, [LEDGER]))
        kill_together(source.cluster.nodes)
        outcome = mirror.ask("failover")
    assert outcome["failed_over"] == list(TOPICS), outcome
    aborted = [(one["topic"], one["start_offset"]) for one in outcome["aborted_transactions"]]
    assert sorted(aborted) == [(DECIDED, 2), (UNDECIDED, 2)], aborted
    loss, = (one for one in outcome["losses"] if (one["topic"], one["partition"]) == (LEDGER, 0))
    assert loss["end"] == 1 and loss["contact_age_seconds"] is not None, loss
    write_all(target, "second")
    expect_keys(target, "first", "second")


def expect_refusal(mirror: Mirror, *parts: str) -> None:
    done = mirror.run("create", f"{mirror.source_flags()} --adopt")
    assert done.returncode == 1 and all(part in done.stderr for part in parts), done.stderr


def go_back(mirror: Mirror) -> None:
    """The topics that have diverged are copied again, and the others adopted."""
    fail_over(mirror)
    home = mirror.source
    home.cluster.start_all(home.cluster.nodes)
    home.admin.settle()
    back = Mirror("back", mirror.target, home)
    expect_refusal(back, UNDECIDED, "open transaction")
    Writer(home, UNDECIDED)  # aborts the transaction of its predecessor
    before = logs.consume(home, TOPICS, logs.COMMITTED)
    assert [before[topic, 0][-1].key for topic in DIVERGED] == [b"open", b"unmirrored"], before
    expect_refusal(back, "cannot be adopted", *(f"`{topic}`" for topic in DIVERGED))
    assert logs.consume(home, TOPICS, logs.COMMITTED) == before, "a refusal has changed a log"
    for topic in DIVERGED:
        home.admin.delete(topic)
    assert (adopted := back.create("--adopt")["adopted"]) == [SETTLED, UNDECIDED], adopted
    assert back.promote() == list(TOPICS)
    back.compare(TOPICS)
    assert home.admin.committed(IDLE_GROUP, LEDGER, INDEXES) == [1, 0, 0]
    write_all(home, "third")
    expect_keys(home, "first", "second", "third")
    # The standby follows again, without a new copy.
    mirror.ask("delete")
    assert (adopted := mirror.create("--adopt")["adopted"]) == list(TOPICS), adopted
    mirror.await_copy(TOPICS)
    mirror.compare(TOPICS)
    for stage in (home, mirror.target):
        await_health(stage)
