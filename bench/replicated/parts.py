"""The report's parts, their loads, and the names of their metrics."""

MATRIX, FIRST_HOUR, PRODUCTION = "matrix", "first-hour", "production"
FAILOVER, PARTITIONS, QUEUES = "failover", "partitions", "queues"
# Each of these is measured by the script of its name in bench/.
SERVICES, MIRROR, TIERING = "services", "mirror", "tiering"
# In place of a system: the disk or the broker that stores nothing, and side B of a script's row.
LIMIT, OTHER = "limit", "other"

MB_S, RECORDS, MEAN, VALUE = "MB/s", "records/s", "mean, ms", "value"
P50, P99 = "p50, ms", "p99, ms"
DEVICE_READS, DEVICE_WRITES = "device reads, MB/s", "device writes, MB/s"
READ_PER_BYTE, OFFERED = "device bytes read per byte served", "offered, MB/s"
BROKER_CPU, RESIDENT, SECONDS = "brokers' CPU, % of a core", "resident, MiB", "seconds"

NEW_TOPICS = ["write", "one-reader", "four-readers", "cold-reader", "deletion"]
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

# The loads of all parts but the matrix.
PARTS = {
    FIRST_HOUR: list(dict.fromkeys([*NEW_TOPICS, *TOOLS, *BACKGROUND, GROWTH])),
    PRODUCTION: [PIPELINE, EXACTLY_ONCE],
    FAILOVER: ["kill", "kill-quorum", "pause", "pause-quorum", "rolling"],
    PARTITIONS: [RESTART, SPREAD],
    QUEUES: ["queue-batches-64k", "queue-single-64k"],
    SERVICES: ["scaling", "rest", "validation"],
    MIRROR: ["mirror-maker"],
    TIERING: ["producers", "history"],
}
# Names for several loads.
GROUPS = PARTS | {"new-topics": NEW_TOPICS, "readers": ["one-reader", "four-readers"],
                  "tools": TOOLS, "background": BACKGROUND}
