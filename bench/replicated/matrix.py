"""The rows and columns of `scripts/compare --report`."""

import tomllib
from dataclasses import dataclass

from tests.cluster.nodes import Settings

from .common import ROOT
from .scenarios import LOADS

CORELOG, BASELINE, KAFKA = "corelog", "baseline", "kafka"
STEADY, GROWING, TMPFS, DURABLE, CACHING = "steady", "growing", "tmpfs", "durable", "caching"
# Each tuning profile, with the row in which it should gain.
PROFILES = {"latency": "small-requests-one-by-one", "throughput": "many-partitions"}
# The seconds of each column's warm-up and measurement. A retained log is steady only once every
# partition has deleted a segment, which takes some seconds after the filling.
COLUMNS = {
    STEADY: (8, 15), GROWING: (2, 4), TMPFS: (6, 6), DURABLE: (0.5, 4), CACHING: (1, 8),
    **dict.fromkeys(PROFILES, (8, 10))}
# The column in which a system takes on the other's durability, and the topic configs for that.
EQUALISED = {
    KAFKA: (DURABLE, {"flush.messages": "1"}),
    CORELOG: (CACHING, {"write.caching": "true", "write.delay.ms": "10"}),
    BASELINE: (CACHING, {"write.caching": "true"})}

MAX_LAG_S = 2

RAW_DISK, RAW_WRITE, RAW_SYNC = "disk", "sequential write", "durable write p50"
STORED = "stored at the end, MB"
JOURNALS, SPARES = "of that in journal/, MB", "of that in removed/, MB"
COMPILING = "JIT compilers, % of the cores"
WARMED_FOR, IS_WARM, LAST_RISE = "warmed for, s", "is warm", "last rise"


@dataclass(frozen=True)
class Row:
    title: str
    command: str
    nodes: int
    # Of each partition. Even the slower system should fill a segment within a measurement.
    segment_mib: int
    retention_mib: int
    consumer_flags: str = "--follow"

    @property
    def partitions(self) -> int:
        words = self.command.split()
        return int(words[words.index("--partitions") + 1])

    @property
    def retention(self) -> Settings:
        return {"segment.bytes": self.segment_mib << 20, "file.delete.delay.ms": 1000,
                "retention.bytes": self.retention_mib << 20}


def scenario(name: str) -> str:
    """The load of a file in bench/scenario, without its durations."""
    load = tomllib.loads((ROOT / f"bench/scenario/{name}.toml").read_text())["load"]
    flags = [f"--{key}" if value is True else f"--{key} {value}" for key, value in load.items()
             if key not in ("command", "steady", "warm-up", "seconds")]
    return " ".join([load["command"], *flags])


# Small requests are last, since they gain the most from a JVM that has run for long.
ROWS = {
    "java-batches": Row("16 KiB batches of 100-byte records", scenario("java-batches"), 1, 64, 192),
    "one-partition": Row("100 KiB, 1 partition", scenario("one-partition"), 1, 64, 1024),
    "many-partitions": Row("100 KiB, 16 partitions", scenario("many-partitions"), 1, 64, 64,
                           consumer_flags="--follow --consumers 4"),
    "small-requests": Row("170 bytes, 16 in flight", scenario("small-requests"), 1, 2, 4),
    "small-requests-one-by-one": Row(
        "170 bytes, one in flight", scenario("small-requests-one-by-one"), 1, 2, 4),
    "bulk": Row("Three replicas, 100 KiB", LOADS["bulk"].command, 3, 32, 64),
    "small": Row("Three replicas, 170 bytes", LOADS["small"].command, 3, 1, 4),
}


def profile_settings(name: str) -> Settings:
    return tomllib.loads((ROOT / f"tuning/{name}.toml").read_text())
