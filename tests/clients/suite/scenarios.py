"""Topics and records that the tests of several subjects use."""

import random
import time

from tests.clients.suite.report import eventually

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
START_MS = (int(time.time()) - 3_600) * 1_000  # recent, so that retention keeps it
MIB = 1 << 20
COMPACTED = {"cleanup_policy": "compact", "segment_bytes": str(MIB),
             "min_cleanable_dirty_ratio": "0.01", "delete_retention_ms": "100"}


def noise(seed, size):
    return random.Random(seed).randbytes(size)


def make(helper, topic, partitions=1):
    """Creates a topic and waits until each partition is led, so that nothing is retried."""
    helper.create(topic, partitions)
    await_leaders(helper, topic, partitions)


def await_leaders(helper, topic, partitions):
    wanted = [0] * partitions
    eventually(lambda: helper.led("ends", topic=topic), wanted, "ends of the new partitions")
