"""The report's first tables: short loads on one node of each system."""

import contextlib
import itertools
import os
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from statistics import geometric_mean

from .common import OUT
from .first_hour import PARTITIONS, WRITE, prepare_probe, probe, read, write
from .jit import CompilerMeter
from .matrix import COMPILING, RAW_DISK, ROWS, Row
from .parts import (
    COMMITS,
    FOUR_READERS,
    HEADLINE,
    HEAVY_LOADS,
    LIGHT_LOADS,
    MB_S,
    ONE_READER,
    P50,
    RECORDS,
    SECONDS,
)
from .runner import Runner
from .scenarios import measure_disk, readings_of
from .standing import Standing, Values, costs, percentiles
from .topics import Topic

WARM_UP_S, MEASURE_S = 0.5, 2.5
# Every partition must delete a segment meanwhile, in the slower system too.
RETAINED_WARM_UP_S, RETAINED_S = 1.5, 4
PROBE_RATE, PROBE_S = 2000, 3
MANY_READERS, MANY_READERS_BYTES = 32, 384 << 20
# Of the loads' durations and sizes, in a pass of Kafka's warm-up.
WARMING_SCALE = 0.25
MIN_SEGMENT_MIB = 2
# A new node prepares its journals in the background.
START_S = 1

ONE_BY_ONE = ROWS["small-requests-one-by-one"]
THOUSAND = replace(
    ONE_BY_ONE, command=ONE_BY_ONE.command.replace("--connections 8", "--connections 1000"))
PLAIN_BATCHES = replace(
    ROWS["java-batches"],
    command=f"produce --partitions {PARTITIONS} --connections 4 --in-flight 5 --record-size 100"
    " --batch-bytes 16KiB")
TOPIC_NUMBERS = itertools.count()


def new_name() -> str:
    return f"{HEADLINE}{next(TOPIC_NUMBERS)}"


@contextlib.contextmanager
def topic_of(node: Standing, row: Row, *, is_retained: bool, has_consumer: bool) -> Iterator[Topic]:
    topic = Topic(node.bench, node.cluster, new_name(), row, False, is_retained, has_consumer)
    topic.create()
    try:
        yield topic
    finally:
        topic.delete()


def after_warm_up(node: Standing, topic: Topic, warm_up: float, seconds: float) -> Values:
    topic.load(warm_up * node.scale)
    return {metric: value for metric, (value,) in topic.load(seconds * node.scale).items()}


def produce(row: Row, node: Standing, *, has_consumer: bool = True, codec: str = "") -> Values:
    with topic_of(node, row, is_retained=False, has_consumer=has_consumer) as topic:
        if codec:
            topic.alter({"compression.type": codec})
        return after_warm_up(node, topic, WARM_UP_S, MEASURE_S)


def retained(node: Standing) -> Values:
    """A shortened load has smaller segments, so that it too deletes some."""
    row = ROWS["java-batches"]
    segment_mib = max(round(row.segment_mib * min(node.scale, 1)), MIN_SEGMENT_MIB)
    row = replace(row, segment_mib=segment_mib,
                  retention_mib=row.retention_mib * segment_mib // row.segment_mib)
    with topic_of(node, row, is_retained=True, has_consumer=True) as topic:
        topic.fill(1)
        return after_warm_up(node, topic, RETAINED_WARM_UP_S, RETAINED_S)


def latency(node: Standing) -> Values:
    prepare_probe(node)
    return probe(node, PROBE_RATE, PROBE_S)


def recent_readers(node: Standing) -> Values:
    with node.topic(new_name(), PARTITIONS) as topic:
        burst = write(node, topic)
        four, one = read(node, topic, 4), read(node, topic, 1)
    return {FOUR_READERS: four.pop(MB_S), ONE_READER: one[MB_S], "burst, MB/s": burst[MB_S],
            "burst, MB": burst[MB_S] * burst[SECONDS]} | four


def many_readers(node: Standing) -> Values:
    with node.topic(new_name(), PARTITIONS) as topic:
        node.run(topic, f"{WRITE} --bytes {MANY_READERS_BYTES * node.scale:.0f}")
        return read(node, topic, MANY_READERS)


def waiting_consumers(node: Standing) -> Values:
    with node.topic(new_name(), 1) as topic:
        report = node.run(topic, "fanout --consumers 500", *node.lasting(2, 0.2))
    return percentiles(report, "receipt")


def offset_commits(node: Standing) -> Values:
    with node.topic(new_name(), 1) as topic:
        meter = node.meter()
        report = node.run(topic, "commits", *node.lasting(1.5, 0.3))
        return ({COMMITS: readings_of(report)["commits"]} | percentiles(report, "commit")
                | costs(meter))


# Each load, with the metric that shows whether Kafka is still warming.
LOADS: dict[str, tuple[Callable[[Standing], Values], str]] = {
    "default-latency": (latency, P50),
    "waiting-consumers": (waiting_consumers, P50),
    "offset-commits": (offset_commits, COMMITS),
    "default-one-by-one": (partial(produce, ONE_BY_ONE), RECORDS),
    "few-connections": (partial(produce, ONE_BY_ONE, has_consumer=False), RECORDS),
    "many-connections": (partial(produce, THOUSAND, has_consumer=False), RECORDS),
    "default-small": (partial(produce, ROWS["small-requests"]), RECORDS),
    "recompression": (partial(produce, PLAIN_BATCHES, has_consumer=False, codec="zstd"), RECORDS),
    "default-batches": (partial(produce, ROWS["java-batches"]), RECORDS),
    "default-bulk": (partial(produce, ROWS["many-partitions"]), MB_S),
    "recent-readers": (recent_readers, FOUR_READERS),
    "many-readers": (many_readers, MB_S),
    "retained-batches": (retained, RECORDS),
}
assert list(LOADS) == [*LIGHT_LOADS, *HEAVY_LOADS]


def warming_pass(names: list[str], node: Standing) -> float:
    short, speeds = replace(node, scale=node.scale * WARMING_SCALE), []
    for name in names:
        load, metric = LOADS[name]
        value = load(short)[metric]
        speeds.append(1 / value if metric == P50 else value)
    return geometric_mean(speeds)


@contextlib.contextmanager
def node_for(runner: Runner, node: Standing, name: str) -> Iterator[Standing]:
    """Corelog would take many seconds to free a heavy load's files, so that gets a new node."""
    if node.cluster.is_kafka or name in LIGHT_LOADS:
        yield node
        node.await_deletion()
    else:
        with runner.standing(node.system, HEADLINE) as new:
            time.sleep(START_S * node.scale)
            yield new
        os.sync()


def measure_load(runner: Runner, standing: Standing, name: str) -> None:
    with runner.attempt(f"{name}, {standing.system}"), node_for(runner, standing, name) as node:
        meter = CompilerMeter(node.cluster.brokers)
        values = LOADS[name][0](node)
        if node.cluster.is_kafka:
            values[COMPILING] = meter.percent_of_cores()
        runner.record_values(f"{name}/{HEADLINE}", node.system, values)


def measure_synced_writes(runner: Runner) -> None:
    """The bound of commits that wait for the disk one by one."""
    with runner.attempt("the loop of synced writes"):
        found = measure_disk(runner.bench, OUT, "raw", "--writes", "5000", "--file-bytes", "16MiB",
                             "--sequential-bytes", "16MiB")
        runner.record_values(f"offset-commits/{HEADLINE}", RAW_DISK,
                             {COMMITS: found["durable writes"]})


def measure_headline(runner: Runner, names: list[str]) -> None:
    """All rounds of the light loads are first: the others free memory, which stalls the disk."""
    with runner.all_standing(HEADLINE, partial(warming_pass, names)) as all_nodes:
        for node in all_nodes:
            if not node.cluster.is_kafka:
                node.settle()
        for group in LIGHT_LOADS, HEAVY_LOADS:
            for nodes in runner.rounds(all_nodes):
                for name in filter(names.__contains__, group):
                    for node in nodes:
                        measure_load(runner, node, name)
                    if name == "offset-commits":
                        measure_synced_writes(runner)
    runner.round = 1
    with runner.attempt("the raw disk"):
        runner.record_values(f"{RAW_DISK}/{HEADLINE}", RAW_DISK, runner.raw_disk())
