"""The report's parts, their loads, and the names of their metrics."""

HEADLINE, MATRIX, FIRST_HOUR, PRODUCTION = "headline", "matrix", "first-hour", "production"
FAILOVER, SLOW_NODE, PARTITIONS, QUEUES = "failover", "slow-node", "partitions", "queues"
# Each of these is measured by the script of its name in bench/.
SERVICES, MIRROR, TIERING = "services", "mirror", "tiering"
# In place of a system: the disk or the broker that stores nothing, and side B of a script's row.
LIMIT, OTHER = "limit", "other"

MB_S, RECORDS, MEAN, VALUE = "MB/s", "records/s", "mean, ms", "value"
P50, P99, P999 = "p50, ms", "p99, ms", "p99.9, ms"
COMMITS, ONE_READER, FOUR_READERS = "commits/s", "one reader, MB/s", "four readers, MB/s"
JAVA_WAIT = "longest wait of the Java producer, ms"
DEVICE_READS, DEVICE_WRITES = "device reads, MB/s", "device writes, MB/s"
READ_PER_BYTE, OFFERED = "device bytes read per byte served", "offered, MB/s"
BROKER_CPU, RESIDENT, SECONDS = "brokers' CPU, % of a core", "resident, MiB", "seconds"

# The loads of the headline. The heavy ones write gigabytes.
LIGHT_LOADS = ["default-latency", "waiting-consumers", "offset-commits", "default-one-by-one",
               "few-connections", "many-connections", "default-small"]
HEAVY_LOADS = ["recompression", "default-batches", "default-bulk", "recent-readers", "many-readers",
               "retained-batches"]

NEW_TOPICS = ["write", "cold-reader", "deletion"]
TOOLS = ["producer-1k", "producer-100", "consumer", "e2e"]
BACKGROUND = ["idle", "deletion", "catch-up", "scrub", "prewriting", "prewriting-slow"]
GROWTH = "growth"

MAX_P99_MS = 50
# The highest rate within that p99, and the highest of all.
SUSTAINED, PEAK = "sustained/s", "peak/s"
# These have a value for each offered rate.
RATES, ACHIEVED = "offered/s", "achieved/s"
PIPELINE, EXACTLY_ONCE = "pipeline", "exactly-once"

RESTART, SPREAD = "restart", "spread"

FROZEN = "frozen"
NAMED_S, RECOVERED_S, RETURNED_S = "named, s", "recovered, s", "full ISRs again, s"
BEFORE_P50, LATE_P50, LATE_P99 = "before: p50, ms", "late: p50, ms", "late: p99, ms"

# The loads of all parts but the matrix.
PARTS = {
    HEADLINE: [*LIGHT_LOADS, *HEAVY_LOADS],
    FIRST_HOUR: list(dict.fromkeys([*NEW_TOPICS, *TOOLS, *BACKGROUND, GROWTH])),
    PRODUCTION: [PIPELINE, EXACTLY_ONCE],
    FAILOVER: ["kill", "kill-quorum", "pause", "pause-quorum", "rolling"],
    SLOW_NODE: [FROZEN],
    PARTITIONS: [RESTART, SPREAD],
    QUEUES: ["queue-batches-64k", "queue-single-64k"],
    SERVICES: ["scaling", "rest", "validation"],
    MIRROR: ["mirror-maker"],
    TIERING: ["producers", "history"],
}
# Names for several loads.
GROUPS = PARTS | {"new-topics": NEW_TOPICS, "tools": TOOLS, "background": BACKGROUND}
