"""The report's rows on nodes that stay up across the rounds, with their targets."""

from dataclasses import dataclass

# The parts of the report. Each has its own block in bench/RESULTS.md.
MATRIX, FIRST_HOUR, PRODUCTION = "matrix", "first-hour", "production"
# In place of a system: the disk, or the broker that stores nothing.
LIMIT = "limit"

MB_S, RECORDS, MEAN = "MB/s", "records/s", "mean, ms"
P50, P99, P999 = "p50, ms", "p99, ms", "p99.9, ms"
DEVICE_READS, DEVICE_WRITES = "device reads, MB/s", "device writes, MB/s"
READ_PER_BYTE, OFFERED = "device bytes read per byte served", "offered, MB/s"
BROKER_CPU, RESIDENT, SECONDS = "brokers' CPU, % of a core", "resident, MiB", "seconds"


@dataclass(frozen=True)
class Goal:
    """Reaching either target suffices."""

    title: str
    metric: str
    # Corelog ÷ Kafka: the least for a rate, and the most for a time.
    of_kafka: float | None
    # The share, and the name of the limit.
    of_limit: tuple[float, str] | None = None

    @property
    def is_time(self) -> bool:
        return self.metric in (MEAN, P99)


NEW_TOPICS = {
    "write": Goal("6 s of 100 KiB batches into a new topic", MB_S, 1.1, (0.9, "the durable bound")),
    "one-reader": Goal("One consumer reads that topic", MB_S, 1.2),
    "four-readers": Goal("Four consumers each read that topic", MB_S, 1.5),
    "cold-reader": Goal("One consumer reads from the disk", MB_S, None, (0.85, "the raw disk")),
    "deletion": Goal("Latency after the topic's deletion", P99, 1),
}
TOOLS = {
    "producer-1k": Goal("kafka-producer-perf-test, 1 KB", RECORDS, 1.2, (0.95, "`echo`")),
    "producer-100": Goal("kafka-producer-perf-test, 100 bytes", RECORDS, 1.2, (0.95, "`echo`")),
    "consumer": Goal("kafka-consumer-perf-test", RECORDS, 1),
    "e2e": Goal("kafka-e2e-latency", MEAN, 1),
}
# After a deletion, p99 must also be at most this multiple of an idle node's.
OF_IDLE = 2
BACKGROUND = {
    "idle": "An idle node", "deletion": "Deletion", "catch-up": "A reader that catches up",
    "scrub": "The scrub", "prewriting": "Prewriting",
    "prewriting-slow": "Prewriting, at 20 records/s"}
GROWTH = "growth"

MAX_P99_MS = 50
# The first is the highest rate within that p99. The others have a value for each offered rate.
SUSTAINED, RATES, ACHIEVED = "per second", "offered/s", "achieved/s"
PIPELINE, EXACTLY_ONCE = "pipeline", "exactly-once"
APPLICATIONS = {
    PIPELINE: Goal("Records to three consumer groups", SUSTAINED, 2),
    EXACTLY_ONCE: Goal("Exactly-once transactions", SUSTAINED, 2),
}

PARTS = {FIRST_HOUR: list(dict.fromkeys([*NEW_TOPICS, *TOOLS, *BACKGROUND, GROWTH])),
         PRODUCTION: list(APPLICATIONS)}
# Names for several rows.
GROUPS = PARTS | {
    "new-topics": list(NEW_TOPICS), "readers": ["one-reader", "four-readers"],
    "tools": list(TOOLS), "background": list(BACKGROUND)}
