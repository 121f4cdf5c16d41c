"""A running node whose disk fills up frees space by itself."""

import itertools
import shutil

from confluent_kafka import KafkaError, Producer

from ..admin import PATIENCE_S, require, until
from ..client import client_settings
from ..commands import await_none, corelog
from ..disks import MIB, RESERVED, disk
from ..growing import SingleNode
from ..nodes import Node, scrape
from ..plans import staged
from ..stage import Stage

SETTINGS = {"log.cleaner.backoff.ms": 200, "log.retention.check.interval.ms": 1000,
            "log.segment.delete.delay.ms": 0, "log.segment.prewrite.bytes": 0}
VALUE = bytes(MIB // 4)
KEYS = 8
# Enough for a segment that is larger than the reserve.
ROOM = 64 * MIB

SINGLE = staged("reclaiming", "combined", is_checked=False, is_loaded=False, make=SingleNode,
                settings=SETTINGS)


class Writer:
    """Overwrites a few keys of a new topic, without retries."""

    def __init__(self, stage: Stage, topic: str, **configs: object) -> None:
        stage.admin.create(topic, [[1]], **configs)
        self.producer = Producer(client_settings(stage.cluster, topic) | {
            "retries": 0, "linger.ms": 0, "socket.timeout.ms": 1000 * PATIENCE_S})
        self.topic, self.keys = topic, itertools.cycle(map(str, range(KEYS)))
        self.offsets: dict[str, str] = {}

    def write(self) -> bool:
        """False if the disk is full."""
        key, results = next(self.keys), []
        self.producer.produce(self.topic, VALUE, key, on_delivery=lambda *it: results.append(it))
        assert self.producer.flush(PATIENCE_S) == 0, "a record gets no response"
        (error, record), = results
        if error:
            assert error.code() == KafkaError.KAFKA_STORAGE_ERROR, error
        else:
            self.offsets[key] = str(record.offset())
        return not error


@SINGLE
def test_spares(stage: Stage) -> None:
    """The metric has the size of the recycled files, which are freed when space is short."""
    node = stage.cluster.broker(1)
    assert reclaimable(node) == 0, "a new node has spares"
    writer = Writer(stage, "busy", segment_bytes=8 * MIB, retention_bytes=1)

    def require_shown(has_spares: bool) -> None:
        assert writer.write(), "the disk is full"
        shown, stored = reclaimable(node), removed(node)
        require(shown == stored and bool(shown) == has_spares,
                f"{shown} bytes are reclaimable, and removed/ has {stored}")

    until(lambda: require_shown(True), pause_s=0.05)
    disk(node).leave(RESERVED + 16 * MIB)
    until(lambda: require_shown(False))
    disk(node).free()


def reclaimable(node: Node) -> float:
    return sum(value for name, value in scrape(node).items()
               if name.startswith("corelog_disk_reclaimable_bytes{"))


def removed(node: Node) -> int:
    try:
        return sum(one.stat().st_size for one in node.data.glob("removed/**/*") if one.is_file())
    except FileNotFoundError:
        return removed(node)


@SINGLE
def test_compaction(stage: Stage) -> None:
    """The topic's active segment fills the disk twice."""
    node = stage.cluster.broker(1)
    stage.expect_errors(node, "disk is full", "no disk space")
    writer = Writer(stage, "table", cleanup_policy="compact")
    disk(node).leave(RESERVED + ROOM)
    for _ in range(2):
        assert not all(writer.write() for _ in range(4 * ROOM // len(VALUE))), "nothing is refused"
        until(lambda: require(shutil.disk_usage(node.data).free > RESERVED + ROOM // 2,
                              "compaction has freed no space"))
        until(lambda: require(writer.write(), "producers are refused"))
        await_none(stage, "disk_full")
        printed = corelog(stage, r"consume table -f %k:%o\n")
        found = dict(line.split(":") for line in printed.split())
        assert found == writer.offsets, f"the keys are at {found}, not {writer.offsets}"
    disk(node).free()
