"""An exactly-once Streams application is killed at the source, and counts on at the copy."""

import contextlib
from collections.abc import Iterator

from tests.cluster.logs import last_lines

from .. import checks
from ..admin import EARLIEST, require, until
from ..client import INDEXES, SPREAD_REPLICAS
from ..migration.applications import COUNTS, WORDS, Transactions
from ..nodes import NEWEST_KAFKA, java
from ..processes import spawn
from ..stage import Stage
from . import logs
from .applications import COMPACTED
from .mirror import Mirror

REPARTITION, CHANGELOG = "streams-counts-repartition", "streams-counts-changelog"
TOPICS = [COUNTS, CHANGELOG, REPARTITION, WORDS]
SETTINGS = {
    "statestore.cache.max.bytes": 0, "commit.interval.ms": 1000,
    "repartition.purge.interval.ms": 10_000, "producer.transaction.timeout.ms": 20_000,
    **{f"changelog.{name.replace('_', '.')}": value for name, value in COMPACTED.items()}}


@contextlib.contextmanager
def counting(stage: Stage, protocol: str) -> Iterator[None]:
    log = stage.cluster.directory / "streams.log"
    settings = SETTINGS | {"state.dir": log.with_suffix(""), "group.protocol": protocol}
    if protocol == "classic":
        settings["session.timeout.ms"] = 10_000
    with open(log, "wb") as output:
        process = spawn(
            [*java("192m", "warn", NEWEST_KAFKA), "WordCount", stage.cluster.bootstrap, "streams",
             WORDS, COUNTS, *(f"{name}={value}" for name, value in settings.items())],
            stdout=output, stderr=output)
    try:
        yield
    finally:
        status = process.poll()
        process.kill()
        process.wait()
        checks.check_exit("Kafka Streams", status, last_lines(log))


def write_words(stage: Stage) -> Transactions:
    assert stage.running is not None
    writer = Transactions(stage.cluster)
    stage.running.callback(writer.over.set)
    writer.start()
    return writer


def counted(stage: Stage) -> list[int]:
    """Each word's count, which has risen in steps of one."""
    counts: dict[bytes, list[checks.Numbered]] = {b"word-%d" % index: [] for index in INDEXES}
    for records in logs.consume(stage, [COUNTS], logs.COMMITTED).values():
        for one in records:
            checks.expect(one.key in counts, checks.ABORTED_READS, f"{one.key} is counted")
            counts[one.key].append((one.offset, int(one.value) - 1))
    for word, numbers in counts.items():
        checks.check_sequence(word.decode(), numbers)
    return [len(numbers) for numbers in counts.values()]


def await_purge(stage: Stage) -> None:
    """Until a record that the repartition topic gets from now on is deleted."""
    ends = logs.ends(stage, REPARTITION)
    until(lambda: require(any(map(int.__gt__, logs.ends(stage, REPARTITION, EARLIEST), ends)),
                          f"{REPARTITION} is not purged"), pause_s=1)


def miss_purge(mirror: Mirror) -> None:
    """Streams deletes records that the copy lacks, and the copy passes over their offsets."""
    mirror.ask("pause")
    await_purge(mirror.source)
    mirror.run("resume")


def run(protocol: str, mirror: Mirror) -> None:
    source, target = mirror.source, mirror.target
    for topic in (WORDS, COUNTS):
        source.admin.create(topic, SPREAD_REPLICAS)
    before = write_words(source)
    with counting(source, protocol):
        await_purge(source)
        mirror.create()
        mirror.await_copy(TOPICS)
        miss_purge(mirror)
        mirror.await_copy(TOPICS)
        await_purge(target)
    before.await_progress()
    before.stop()
    assert (promoted := mirror.promote()) == TOPICS, promoted
    mirror.compare(TOPICS)
    assert all(0 < count < before.progress for count in counted(target)), "no state or no backlog"
    after = write_words(target)
    with counting(target, protocol):
        await_purge(target)
        after.stop()
        total = before.progress + after.progress
        until(lambda: require(min(counted(target)) >= total, "words are not counted"), pause_s=2)
    checks.expect(set(found := counted(target)) == {total}, checks.DUPLICATES,
                  f"{total} words are counted as {found}")
