"""A producer's latency before, while and after one node is frozen for 0.9 s of each second.

    scripts/python -m bench.replicated.slow_node BINARY [--system corelog|kafka] [--controller]

It prints a table, and takes about three minutes for both systems. `scripts/compare --report
slow-node` measures the same for bench/RESULTS.md.
"""

import argparse
import contextlib
import json
import signal
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from confluent_kafka import KafkaError, Message, Producer

from tests.cluster.admin import PATIENCE_S, Admin, require, until
from tests.cluster.nodes import Node
from tests.cluster.slowness import pauses

from .common import OUT, log
from .failover import REPLICAS
from .parts import (
    BEFORE_P50,
    FROZEN,
    LATE_P50,
    LATE_P99,
    NAMED_S,
    RECOVERED_S,
    RETURNED_S,
    SLOW_NODE,
)
from .runner import Runner
from .systems import BROKERS, SYSTEMS, BenchCluster, Setup, default_memory_mib

TOPIC = "slow"
# Each tick sends one record of 100 bytes to each partition, whatever is still in flight.
TICK_S = 0.01
WARM_UP_S = {"corelog": 5, "kafka": 20}
BEFORE_S, FAULT_S, AFTER_S = 10, 40, 5
# The end of the fault that counts as its steady state.
LATE_S = 10
BEFORE, LATE = "Before", f"Last {LATE_S} s of the fault"
# Producers have recovered once the median of each later second is within this factor of normal.
RECOVERED = 2
POLL_S = 0.1
NAMED = "is sidelined because it is slow"


@dataclass(frozen=True)
class Outcome:
    """Times are seconds, or None for never. `phases` has each median and p99, in milliseconds."""

    named_s: float | None
    recovered_s: float | None
    returned_s: float
    phases: dict[str, tuple[float, float]]


class Load(threading.Thread):
    """An idempotent producer with acks=all, at a fixed rate."""

    def __init__(self, bootstrap: str) -> None:
        super().__init__(daemon=True)
        self.producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True,
                                  "linger.ms": 1, "log_level": 0})
        # When each acknowledged record was due, and its latency in milliseconds.
        self.samples: list[tuple[float, float]] = []
        self.errors: list[KafkaError] = []
        self.over = threading.Event()

    def run(self) -> None:
        due = time.monotonic()
        while not self.over.is_set():
            for index in range(len(REPLICAS)):
                self.send(index, due)
            due += TICK_S
            while (left := due - time.monotonic()) > 0:
                self.producer.poll(max(left, 0.001))
        self.producer.flush(PATIENCE_S)

    def send(self, index: int, due: float) -> None:
        def note(error: KafkaError | None, _: Message) -> None:
            if error is None:
                self.samples.append((due, (time.monotonic() - due) * 1000))
            else:
                self.errors.append(error)

        self.producer.produce(TOPIC, bytes(100), partition=index, on_delivery=note)

    def between(self, start: float, end: float) -> list[float]:
        return [ms for due, ms in self.samples if start <= due < end]


@contextlib.contextmanager
def loading(bootstrap: str) -> Iterator[Load]:
    load = Load(bootstrap)
    load.start()
    try:
        yield load
    finally:
        load.over.set()
        load.join()
    assert not load.errors and len(load.producer) == 0, f"sends have failed: {load.errors[:3]}"


def watch_logs(nodes: Sequence[Node], began: float) -> float | None:
    """Lasts as long as the fault. Returns after how many seconds a log has named the node."""
    named_s = None
    while (seconds := time.monotonic() - began) < FAULT_S:
        if named_s is None and any(NAMED in node.output() for node in nodes):
            named_s = seconds
        time.sleep(POLL_S)
    return named_s


def recovered_s(load: Load, began: float) -> float | None:
    limit = RECOVERED * statistics.median(load.between(began - BEFORE_S, began))
    slow = [second + 1 for second in range(FAULT_S)
            if statistics.median(load.between(began + second, began + second + 1)) > limit]
    return None if FAULT_S in slow else max(slow, default=0)


def measure(cluster: BenchCluster, system: str, is_controller: bool) -> Outcome:
    admin = Admin(cluster)
    admin.create(TOPIC, REPLICAS, min_insync_replicas=2)
    admin.settle()
    active = admin.active_controller()
    node = next(one for one in cluster.brokers if (one is active) == is_controller)
    with loading(cluster.bootstrap) as load:
        until(lambda: require(load.samples, "no record is acknowledged"))
        time.sleep(WARM_UP_S[system] + BEFORE_S)
        log(f"{system}: {node} pauses")
        began = time.monotonic()
        with pauses(node):
            named_s = watch_logs(cluster.nodes if system == "corelog" else [], began)
        ended = time.monotonic()
        admin.await_partitions(TOPIC, lambda one: one.isr == set(one.replicas))
        returned = time.monotonic()
        time.sleep(AFTER_S)
    windows = {
        BEFORE: (began - BEFORE_S, began),
        "Until named": (began, began + (named_s or FAULT_S)),
        LATE: (began + FAULT_S - LATE_S, began + FAULT_S),
        "After the return": (returned, returned + AFTER_S)}
    latencies = {name: load.between(*window) for name, window in windows.items()}
    phases = {name: (statistics.median(ms), statistics.quantiles(ms, n=100)[-1])
              for name, ms in latencies.items()}
    return Outcome(named_s, recovered_s(load, began), returned - ended, phases)


def measure_slow_node(runner: Runner) -> None:
    """The report's part. A round has new clusters, and the fault's length stands for never."""
    for systems in runner.rounds(runner.systems):
        for system in systems:
            with (runner.attempt(f"{FROZEN}, {system}"),
                  runner.cluster(system, BROKERS, has_tmpfs=False, part=SLOW_NODE) as cluster):
                found = measure(cluster, "kafka" if cluster.is_kafka else "corelog", False)
                named, recovered = (FAULT_S if seconds is None else seconds
                                    for seconds in (found.named_s, found.recovered_s))
                runner.record_values(f"{FROZEN}/{SLOW_NODE}", system, {
                    NAMED_S: named, RECOVERED_S: recovered, RETURNED_S: found.returned_s,
                    BEFORE_P50: found.phases[BEFORE][0], LATE_P50: found.phases[LATE][0],
                    LATE_P99: found.phases[LATE][1]})


def table(outcomes: dict[str, Outcome]) -> str:
    def seconds(value: float | None) -> str:
        return "never" if value is None else f"{value:.1f}"

    every = list(outcomes.values())
    rows = [
        ["", *(system.title() for system in outcomes)], ["---", *("--:" for _ in every)],
        ["Named after, s", *(seconds(one.named_s) for one in every)],
        ["Median within twice the normal after, s", *(seconds(one.recovered_s) for one in every)],
        ["Full ISRs after the fault's end, s", *(seconds(one.returned_s) for one in every)],
        *([f"{phase}: median / p99, ms",
           *(" / ".join(f"{ms:.1f}" for ms in one.phases[phase]) for one in every)]
          for phase in every[0].phases)]
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path, help="the broker")
    parser.add_argument("--system", choices=SYSTEMS, help="measure only this system")
    parser.add_argument("--controller", action="store_true", help="pause the active controller")
    options = parser.parse_args()
    if not options.binary.is_file():
        parser.error(f"{options.binary} is not a file")
    signal.signal(signal.SIGTERM, lambda received, _: sys.exit(128 + received))
    OUT.mkdir(parents=True, exist_ok=True)
    setup, outcomes = Setup(options.binary, default_memory_mib(), {}), {}
    for system in [options.system] if options.system else SYSTEMS:
        log(f"starting {system}")
        with (tempfile.TemporaryDirectory(dir=OUT) as directory,
              BenchCluster(system, setup, Path(directory), is_idle=True) as cluster):
            outcomes[system] = measure(cluster, system, options.controller)
    results = {system: asdict(outcome) for system, outcome in outcomes.items()}
    (OUT / "slow-node.json").write_text(json.dumps(results, indent=1))
    print(table(outcomes))


if __name__ == "__main__":
    main()
