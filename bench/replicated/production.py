"""The report's rows on three secured nodes: latency against the offered rate."""

import contextlib
from dataclasses import dataclass
from statistics import geometric_mean

from .common import log
from .parts import (
    ACHIEVED,
    EXACTLY_ONCE,
    MAX_P99_MS,
    P50,
    P99,
    PEAK,
    PIPELINE,
    PRODUCTION,
    RATES,
    SUSTAINED,
)
from .runner import Runner
from .scenarios import Readings, readings_of
from .standing import Standing, Values, costs, percentiles

STEP_S, WARM_UP_S = 5, 1
RISE, BISECTIONS = 1.5, 3
# Shares of the offered rate.
SUSTAINED_SHARE, SATURATED_SHARE = 0.97, 0.9


@dataclass(frozen=True)
class Load:
    command: str
    partitions: int
    first_rate: int
    # Of the first pass of Kafka's warm-up.
    warming_rate: int
    # The load generator's names of the rate and of the latency.
    reading: str
    latency: str
    # What one unit of `--rate` adds to that reading.
    each: int

    def topic(self, node: Standing, name: str) -> contextlib.AbstractContextManager[str]:
        return node.topic(name, self.partitions, min_insync_replicas=2)

    def offer(self, node: Standing, topic: str, rate: int) -> Values:
        meter = node.meter()
        report = node.run(topic, f"{self.command} --replicas 3 --rate {rate}",
                          *node.lasting(STEP_S, WARM_UP_S))
        step = {RATES: rate * self.each, ACHIEVED: readings_of(report).get(self.reading, 0)}
        step |= percentiles(report, self.latency) | costs(meter)
        log(f"{node.system}: {step[ACHIEVED]:,.0f} of {step[RATES]:,} {self.reading}/s,"
            f" p99 {step[P99]:.1f} ms")
        return step


LOADS = {
    PIPELINE: Load(
        "open --connections 24 --in-flight 5 --idempotent --compression lz4 --record-size 1000"
        " --records-per-batch 16 --order random --groups 3",
        100, 150, 200, "records", "receipt", 16),
    EXACTLY_ONCE: Load(
        "transactions --producers 32 --offsets", 3, 15, 60, "transactions", "transaction", 1),
}


def is_sustained(step: Values) -> bool:
    return step[P99] < MAX_P99_MS and step[ACHIEVED] >= SUSTAINED_SHARE * step[RATES]


def is_saturated(step: Values) -> bool:
    """Not by p99, since one stall at a low rate would end the climb."""
    return step[P50] > 2 * MAX_P99_MS or step[ACHIEVED] < SATURATED_SHARE * step[RATES]


def climb(load: Load, node: Standing, topic: str) -> Readings:
    rate = load.first_rate
    # Creates the internal topics, and gives the partitions their first records.
    load.offer(node, topic, rate)
    steps = {rate: load.offer(node, topic, rate)}
    while not is_saturated(steps[rate]):
        rate = round(rate * RISE)
        steps[rate] = load.offer(node, topic, rate)

    def highest() -> int:
        return max((rate for rate, step in steps.items() if is_sustained(step)), default=0)

    for _ in range(BISECTIONS):
        rate = (highest() + min(one for one in steps if one > highest())) // 2
        if rate > highest():
            steps[rate] = load.offer(node, topic, rate)
    peak = max(step[ACHIEVED] for step in steps.values())
    return {SUSTAINED: [float(highest() * load.each)], PEAK: [peak]} | {
        metric: [steps[rate][metric] for rate in sorted(steps)]
        for metric in steps[load.first_rate]}


def measure_production(runner: Runner, names: list[str]) -> None:
    achieved = dict.fromkeys(names, 0.0)

    def warming_pass(node: Standing) -> float:
        """Offers more than the last pass has achieved."""
        for name in names:
            load = LOADS[name]
            rate = max(round(RISE * achieved[name] / load.each), load.warming_rate)
            with load.topic(node, f"warm-up-{name}") as topic:
                achieved[name] = max(load.offer(node, topic, rate)[ACHIEVED], 1)
        return geometric_mean(achieved.values())

    with runner.all_standing(PRODUCTION, warming_pass) as all_nodes:
        for nodes in runner.rounds(all_nodes):
            for name in names:
                for node in nodes:
                    with runner.attempt(f"{name}, {node.system}"):
                        with LOADS[name].topic(node, f"{name}{runner.round}") as topic:
                            readings = climb(LOADS[name], node, topic)
                            runner.record(f"{name}/{PRODUCTION}", node.system, readings)
                        node.settle()
