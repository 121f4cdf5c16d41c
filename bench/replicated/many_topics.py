"""The CPU time of one produce with acks=all, beside a growing number of idle topics."""

import contextlib
import os
import time
from collections.abc import Sequence
from functools import partial

from tests.cluster.admin import TOPIC_ALREADY_EXISTS, ask, await_leaders, connect, require, until
from tests.cluster.launch import Cluster
from tests.cluster.records import produce

from .usage import Meter, resident_mib

MANY_TOPICS = "many-topics"
BASE_TOPICS = 1000
GROWTH, GROWTH_GOAL = f"CPU per produce ÷ that at {BASE_TOPICS:,} topics", 1.5
# The topics that a load writes in turn. Each of many is idle again before its next record.
WRITTEN = (1, 500)
# Low, so that periodic work counts too.
RATE = 200
SETTLE_S, MEASURE_S = 5, 15
CREATED_AT_ONCE = 1000


def create(cluster: Cluster, numbers: range) -> None:
    """Topics of one partition with a replica on every broker. The brokers lead in turn."""
    ids = [broker.id for broker in cluster.brokers]
    topics = [
        {"name": f"t{number}", "num_partitions": -1, "replication_factor": -1, "configs": [],
         "assignments": [{"partition_index": 0, "broker_ids": [
             ids[(number + at) % len(ids)] for at in range(len(ids))]}]}
        for number in numbers]
    response = until(
        lambda: ask(cluster.brokers[0], "CreateTopics", 7, topics=topics, timeout_ms=30_000))
    for result in response.topics:
        if result.error_code not in (0, TOPIC_ALREADY_EXISTS):
            raise ChildProcessError(f"cannot create topic {result.name}: {result.error_message}")


def cpu_per_produce_us(cluster: Cluster, numbers: Sequence[int], seconds: float) -> float:
    """Of all brokers together, after a first record has created each topic's files."""
    brokers = cluster.brokers
    with contextlib.ExitStack() as stack:
        leaders = [(broker, stack.enter_context(connect(broker))) for broker in brokers]

        def write(number: int) -> None:
            leader, connection = leaders[number % len(leaders)]
            response = produce(leader, f"t{number}", 100, connection)
            code = response.responses[0].partition_responses[0].error_code
            require(code == 0, f"{leader} responds with error {code}")

        for number in numbers:
            until(partial(write, number))
        meter, count = Meter(brokers), 0
        while (passed := time.monotonic() - meter.started) < seconds:
            time.sleep(max(count / RATE - passed, 0))
            until(partial(write, numbers[count % len(numbers)]))
            count += 1
        return sum(meter.read().cpu_seconds) * 1e6 / count


def measure_many_topics(cluster: Cluster, most: int, scale: float) -> dict[str, list[float]]:
    """At BASE_TOPICS, at each tenfold of that, and at `most`."""
    readings: dict[str, list[float]] = {}
    costs: list[list[float]] = []
    present = 0
    while present < most:
        size = min(max(10 * present, BASE_TOPICS), most)
        for first in range(present, size, CREATED_AT_ONCE):
            create(cluster, range(first, min(first + CREATED_AT_ONCE, size)))
        present = size
        await_leaders(cluster.brokers, size, under_replicated=0)
        os.sync()
        time.sleep(SETTLE_S * scale)
        costs.append([
            cpu_per_produce_us(cluster, range(0, size, size // written), MEASURE_S * scale)
            for written in WRITTEN])
        loads = " / ".join(map(str, WRITTEN))
        readings[f"CPU per produce to {loads} of {size:,} topics, µs"] = costs[-1]
    readings[GROWTH] = [max(load[1:]) / load[0] for load in zip(*costs, strict=True)]
    readings["resident size at the end, MiB"] = [resident_mib(one) for one in cluster.brokers]
    return readings
