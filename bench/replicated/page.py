"""The tables of bench/RESULTS.md. Their lines decide what the report measures by default."""

from dataclasses import dataclass, replace

from .failover import FAILURES
from .matrix import CORELOG, DURABLE, GROWING, JOURNALS, KAFKA, ROWS, SPARES, STEADY, STORED
from .parts import (
    BROKER_CPU,
    FAILOVER,
    FIRST_HOUR,
    MAX_P99_MS,
    MB_S,
    MEAN,
    MIRROR,
    OTHER,
    P99,
    PARTITIONS,
    PEAK,
    PIPELINE,
    PRODUCTION,
    QUEUES,
    RECORDS,
    RESTART,
    SERVICES,
    SPREAD,
    SUSTAINED,
    TIERING,
    VALUE,
)
from .rounds import Cell, Rounds
from .scenarios import CPU_PER_GB, CPU_PER_REQUEST, LONGEST_WAIT

ROUNDS = 3
COLUMNS = [STEADY, GROWING, DURABLE]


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


def workloads(column: str) -> list[Line]:
    units = {"java-batches": RECORDS, "many-partitions": MB_S, "small-requests": "requests/s",
             "small-requests-one-by-one": "requests/s", "bulk": MB_S}
    return [rate(column, name, f"{ROWS[name].title}, {unit}", unit) for name, unit in units.items()]


def restarted(title: str, metric: str) -> Line:
    return replace(cost(PARTITIONS, RESTART, title, metric), once=(KAFKA,))


def scripted(part: str, load: str, key: str, title: str, *, is_rate: bool = True) -> Line:
    """`key` is that of a row of the part's script."""
    scenario = f"{key}/{part}"
    return Line(title, part, load, VALUE, (scenario, CORELOG), (scenario, OTHER), is_rate)


TABLES = {
    "steady": Table([
        *workloads(STEADY),
        cost(STEADY, "small-requests-one-by-one", "One in flight, p99, ms", "answer p99, ms"),
    ], "Steady state: retention deletes, and a consumer follows"),
    "durable": Table(
        [replace(line, own=(f"{line.load}/{STEADY}", CORELOG)) for line in workloads(DURABLE)
         if line.load in ("java-batches", "small-requests-one-by-one")],
        "The same, both from disk: Kafka with flush.messages=1"),
    "growing": Table(workloads(GROWING), "Bursts into new logs, on a new Corelog process"),
    "first-hour": Table([
        rate(FIRST_HOUR, "write", "100 KiB batches into a new topic, MB/s", MB_S),
        rate(FIRST_HOUR, "one-reader", "One consumer reads that topic, MB/s", MB_S),
        rate(FIRST_HOUR, "four-readers", "Four consumers read that topic, MB/s", MB_S),
        rate(FIRST_HOUR, "cold-reader", "One consumer reads from disk, MB/s", MB_S),
        cost(FIRST_HOUR, "idle", "Producer to consumer, p99, ms", P99),
        cost(FIRST_HOUR, "deletion", "The same after a topic's deletion", P99),
        rate(FIRST_HOUR, "producer-100", "kafka-producer-perf-test, 100 bytes, records/s", RECORDS),
        cost(FIRST_HOUR, "e2e", "kafka-e2e-latency, mean, ms", MEAN),
    ], "New topics, readers and Kafka's tools"),
    "production": Table([
        rate(PRODUCTION, PIPELINE, f"Records/s at a p99 under {MAX_P99_MS} ms", SUSTAINED),
        rate(PRODUCTION, PIPELINE, "Records/s at saturation", PEAK),
    ], "Three nodes, TLS and SCRAM, three consumer groups"),
    "queues": Table([
        rate(QUEUES, "queue-batches-64k", "8 workers, 500 records a poll", RECORDS),
        rate(QUEUES, "queue-single-64k", "100 workers, one record a poll", RECORDS),
    ], "A share group, with clients tuned for Kafka"),
    "recovery": Table([
        *(cost(FAILOVER, name, f"{FAILURES[name].title}, ms", LONGEST_WAIT)
          for name in ("kill", "kill-quorum", "pause")),
        restarted("Restart with 9,990 partitions, ms", "kill -9: every partition, ms"),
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
