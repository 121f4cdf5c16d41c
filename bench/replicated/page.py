"""The tables of bench/RESULTS.md. Their lines decide what the report measures by default."""

from dataclasses import dataclass, replace

from .failover import FAILURES
from .matrix import CORELOG, DURABLE, JOURNALS, KAFKA, RAW_DISK, ROWS, SPARES, STEADY, STORED
from .parts import (
    BEFORE_P50,
    BROKER_CPU,
    COMMITS,
    FAILOVER,
    FIRST_HOUR,
    FOUR_READERS,
    FROZEN,
    HEADLINE,
    JAVA_WAIT,
    LATE_P50,
    LATE_P99,
    MAX_P99_MS,
    MB_S,
    MEAN,
    MIRROR,
    NAMED_S,
    ONE_READER,
    OTHER,
    P50,
    P99,
    P999,
    PARTITIONS,
    PEAK,
    PIPELINE,
    PRODUCTION,
    QUEUES,
    RECORDS,
    RECOVERED_S,
    RESTART,
    SERVICES,
    SLOW_NODE,
    SPREAD,
    SUSTAINED,
    TIERING,
    VALUE,
)
from .rounds import Cell, Rounds
from .scenarios import CPU_PER_GB, CPU_PER_REQUEST, LONGEST_WAIT

ROUNDS = 3
COLUMNS = [STEADY, DURABLE]
REQUESTS = "requests/s"


@dataclass(frozen=True)
class Line:
    title: str
    # The part or the matrix's column, and the load that must run.
    part: str
    load: str
    metric: str
    own: Cell
    other: Cell | None
    # More is better. Only such lines are charted.
    is_rate: bool = True
    # These systems have only one round.
    once: tuple[str, ...] = ()

    @property
    def cells(self) -> list[Cell]:
        return [self.own, *([self.other] if self.other else [])]

    def is_measured(self, rounds: Rounds, wanted: int) -> bool:
        return all(len(rounds.values(cell, self.metric)) >= (1 if cell[1] in self.once else wanted)
                   for cell in self.cells)

    def ratios(self, rounds: Rounds) -> list[float]:
        return rounds.ratios(self.own, self.other, self.metric) if self.other else []


@dataclass(frozen=True)
class Table:
    lines: list[Line]
    # The heading in the README's chart.
    charted: str = ""
    head: tuple[str, ...] = ("", "Corelog", "Kafka", "Ratio")


def rate(part: str, load: str, title: str, metric: str) -> Line:
    scenario = f"{load}/{part}"
    return Line(title, part, load, metric, (scenario, CORELOG), (scenario, KAFKA))


def cost(part: str, load: str, title: str, metric: str) -> Line:
    return replace(rate(part, load, title, metric), is_rate=False)


def tail(part: str, load: str, title: str, kind: str = "") -> list[Line]:
    """`kind` begins the names of the latency's metrics."""
    return [cost(part, load, f"{title}, {P99}", kind + P99),
            cost(part, load, f"The same, {P999}", kind + P999)]


def workloads(column: str) -> list[Line]:
    units = {"java-batches": RECORDS, "many-partitions": MB_S, "small-requests": REQUESTS,
             "small-requests-one-by-one": REQUESTS, "bulk": MB_S}
    return [rate(column, name, f"{ROWS[name].title}, {unit}", unit) for name, unit in units.items()]


def restarted(title: str, metric: str) -> Line:
    return replace(cost(PARTITIONS, RESTART, title, metric), once=(KAFKA,))


def scripted(part: str, load: str, key: str, title: str, *, is_rate: bool = True) -> Line:
    """`key` is that of a row of the part's script."""
    scenario = f"{key}/{part}"
    return Line(title, part, load, VALUE, (scenario, CORELOG), (scenario, OTHER), is_rate)


TABLES = {
    "defaults": Table([
        rate(HEADLINE, "default-batches", "16 KiB batches of 100-byte records, records/s", RECORDS),
        rate(HEADLINE, "default-bulk", "100 KiB, 16 partitions, MB/s", MB_S),
        rate(HEADLINE, "default-small", "170 bytes, 16 in flight, requests/s", REQUESTS),
        rate(HEADLINE, "default-one-by-one", "170 bytes, one in flight, requests/s", REQUESTS),
        *tail(HEADLINE, "default-one-by-one", "Its acknowledgement", "answer "),
        *tail(HEADLINE, "default-latency", "Producer to consumer"),
    ], "Default topics, and a consumer follows"),
    "particular": Table([
        rate(HEADLINE, "recent-readers", "One consumer reads a burst, MB/s", ONE_READER),
        rate(HEADLINE, "recent-readers", "Four consumers read a burst, MB/s", FOUR_READERS),
        rate(HEADLINE, "many-readers", "32 consumers read a burst, MB/s", MB_S),
        cost(HEADLINE, "waiting-consumers", "A record reaches 500 waiting consumers, p50, ms", P50),
        rate(HEADLINE, "offset-commits", "Offset commits one by one, a second", COMMITS),
        replace(rate(HEADLINE, "offset-commits",
                     "The same; in Kafka's column, a loop of synced writes", COMMITS),
                other=(f"offset-commits/{HEADLINE}", RAW_DISK)),
        rate(HEADLINE, "few-connections", "8 connections, one in flight, requests/s", REQUESTS),
        rate(HEADLINE, "many-connections", "1,000 such connections, requests/s", REQUESTS),
        rate(HEADLINE, "recompression", "The topic compresses with zstd, records/s", RECORDS),
        rate(HEADLINE, "retained-batches", "16 KiB batches under retention, records/s", RECORDS),
    ], "Particular loads"),
    "steady": Table([line for line in workloads(STEADY) if line.load != "java-batches"],
                    "Retention deletes small segments, and a consumer follows"),
    "durable": Table(
        [replace(line, own=(f"{line.load}/{STEADY}", CORELOG)) for line in workloads(DURABLE)
         if line.load in ("java-batches", "small-requests-one-by-one")],
        "The same, both from disk: Kafka with flush.messages=1"),
    "first-hour": Table([
        rate(FIRST_HOUR, "cold-reader", "One consumer reads from disk, MB/s", MB_S),
        *tail(FIRST_HOUR, "deletion", "Producer to consumer after a topic's deletion"),
        rate(FIRST_HOUR, "producer-100", "kafka-producer-perf-test, 100 bytes, records/s", RECORDS),
        cost(FIRST_HOUR, "e2e", "kafka-e2e-latency, mean, ms", MEAN),
    ], "Cold reads and Kafka's tools"),
    "production": Table([
        rate(PRODUCTION, PIPELINE, f"Records/s at a p99 under {MAX_P99_MS} ms", SUSTAINED),
        rate(PRODUCTION, PIPELINE, "Records/s at saturation", PEAK),
    ], "Three nodes, TLS and SCRAM, three consumer groups"),
    "queues": Table([
        rate(QUEUES, "queue-batches-64k", "8 workers, 500 records a poll", RECORDS),
        rate(QUEUES, "queue-single-64k", "100 workers, one record a poll", RECORDS),
    ], "A share group, with clients tuned for Kafka"),
    "recovery": Table([
        *(cost(FAILOVER, name, f"{FAILURES[name].title}, Java producer, ms", JAVA_WAIT)
          for name in ("kill", "pause")),
        *(cost(FAILOVER, name, f"{FAILURES[name].title}, impatient producer, ms", LONGEST_WAIT)
          for name in ("kill", "kill-quorum", "pause")),
        restarted("Restart with 9,990 partitions, ms", "kill -9: every partition, ms"),
    ]),
    "slow-node": Table([
        replace(cost(SLOW_NODE, FROZEN, "Until it is named, s", NAMED_S), other=None),
        cost(SLOW_NODE, FROZEN, "Until p50 is within twice the normal, s", RECOVERED_S),
        cost(SLOW_NODE, FROZEN, "Normal p50, ms", BEFORE_P50),
        cost(SLOW_NODE, FROZEN, "Last 10 s, p50, ms", LATE_P50),
        cost(SLOW_NODE, FROZEN, "The same, p99, ms", LATE_P99),
    ]),
    "costs": Table([
        restarted("Idle broker, resident MiB", "first start: idle memory, MiB"),
        restarted("Idle partition, KiB", "filled: memory per partition, KiB"),
        cost(STEADY, "small-requests", "CPU for a 170-byte request, µs", CPU_PER_REQUEST),
        cost(STEADY, "many-partitions", "CPU for a gigabyte, s", CPU_PER_GB),
        cost(STEADY, "bulk", "CPU for a gigabyte on three replicas, s", CPU_PER_GB),
        cost(STEADY, "many-partitions", "Disk space, 16 partitions, MB", STORED),
        *(replace(cost(STEADY, "many-partitions", title, metric), other=None) for title, metric in
          (("Of that, journals", JOURNALS), ("Of that, spare and deleted files", SPARES))),
    ]),
    "features": Table([
        Line("CPU, % of a core, at 2,000 requests/s: 1,000 partitions; one", PARTITIONS, SPREAD,
             BROKER_CPU, (f"{SPREAD}/{PARTITIONS}", CORELOG), (f"{SPREAD}/{PARTITIONS}", OTHER),
             is_rate=False),
        scripted(SERVICES, "scaling", "lookups", "Lookups/s: 100,000 schemas; 10,000"),
        scripted(SERVICES, "validation", "validation", "Records/s: schemas validated; unvalidated"),
        scripted(SERVICES, "rest", "rest", "Records/s, 32 requests in flight: REST; native"),
        scripted(MIRROR, "mirror-maker", "catch-up", "Records/s: a mirror; MirrorMaker 2"),
        scripted(MIRROR, "mirror-maker", "delay", "Delay, p99, ms: a mirror; MirrorMaker 2",
                 is_rate=False),
        scripted(TIERING, "producers", "uploads", "Produce p99, ms: tiered; untiered",
                 is_rate=False),
        scripted(TIERING, "history", "history", "MB/s from a store: one consumer; 16 downloads"),
    ], head=("A; B", "A", "B", "Ratio")),
}
LINES = [line for table in TABLES.values() for line in table.lines]
