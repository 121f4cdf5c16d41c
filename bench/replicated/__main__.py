"""The command line of `scripts/compare --cluster`, and the entry to `--report`."""

import argparse
import contextlib
import json
import os
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

from tests.clients.python.protocol import Unsupported
from tests.cluster.launch import Cluster
from tests.cluster.machine import private_namespaces
from tests.cluster.single import install_kafka

from .common import CORES, OUT, check_options, log, lto_build
from .failover import DAMAGED, HANDOVERS, UNREACHABLE, Failover, first_record_ms
from .many_topics import BASE_TOPICS, MANY_TOPICS, measure_many_topics
from .report import Report
from .scenarios import (
    EMPTY,
    FAILOVERS,
    FIRST_RECORD,
    IDLE,
    IN_FLIGHT,
    LOADS,
    LONGEST_WAIT,
    SATURATION,
    SCENARIOS,
    START,
    Driver,
    Readings,
)
from .systems import BROKERS, MIN_CORE_MIB, SYSTEMS, BenchCluster, Setup, default_memory_mib
from .table import GOAL_PARTITIONS, Result, table

CORELOG_ONLY = (SATURATION, MANY_TOPICS, *HANDOVERS)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/compare --cluster",
        description="Compares three Corelog nodes with three Kafka nodes, with replication"
        " factor 3 and acks=all. Relative paths start at the repository's root.")
    add = parser.add_argument
    add("scenarios", nargs="*", metavar="SCENARIO", help=f"{', '.join(SCENARIOS)} (default: all)")
    add("--system", choices=SYSTEMS, help="measure only this system")
    add("--corelog", type=Path, metavar="BINARY", help="the broker (default: a build with LTO)")
    add("--bench", type=Path, metavar="BINARY", help="corelog-bench (default: a build with LTO)")
    add("--scale", type=float, default=1, help="factor for all durations (default: 1)")
    add("--jvm-warm-up", type=int, default=60, metavar="SECONDS",
        help="Kafka's extra warm-up, before scaling (default: %(default)s)")
    add("--keep-warm", action="store_true",
        help="one Kafka cluster serves the loads of all rounds, and idles in between")
    add("--rounds", type=int, default=1, help="repetitions (default: 1)")
    add("--samples", type=int, default=3,
        help="faults, rolling restarts and starts in a round (default: %(default)s)")
    add("--saturation", type=int, default=600, metavar="SECONDS",
        help="the length of `saturation`, before scaling (default: %(default)s)")
    add("--idle-partitions", type=int, default=GOAL_PARTITIONS, metavar="N",
        help="replicas on each idle broker (default: %(default)s)")
    add("--topics", type=int, default=100_000, metavar="N",
        help="the most topics of `many-topics` (default: %(default)s)")
    add("--memory", type=int, default=default_memory_mib(), metavar="MIB",
        help="each Kafka broker's heap and each Corelog broker's memory (default: %(default)s)")
    add("--corelog-set", action="append", default=[], metavar="KEY=VALUE",
        help="a setting of the Corelog brokers")
    options = parser.parse_intermixed_args()

    for name in options.scenarios:
        if name not in SCENARIOS:
            parser.error(f"unknown scenario {name!r}; choose from {', '.join(SCENARIOS)}")
    minimums = {"scale": 0.01, "jvm_warm_up": 1, "rounds": 1, "idle_partitions": 1,
                "topics": 2 * BASE_TOPICS,
                "samples": 1, "saturation": 2, "memory": MIN_CORE_MIB * CORES}
    check_options(parser, options, minimums, (options.corelog, options.bench))
    return options


class Comparison:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.systems = [options.system] if options.system else list(SYSTEMS)
        self.bench = (options.bench or lto_build("corelog-bench")).resolve()
        needs_build = options.corelog is None and "corelog" in self.systems
        corelog = lto_build("corelog") if needs_build else options.corelog or Path()
        settings = dict(setting.split("=", 1) for setting in options.corelog_set)
        self.setup = Setup(corelog, options.memory, settings)
        self.results: list[Result] = []
        self.failures: list[str] = []

    def run(self) -> None:
        chosen = self.options.scenarios or SCENARIOS
        # The scenarios of a group share a cluster. Idle nodes are new, and no load has filled them.
        groups = [[name for name in group if name in chosen]
                  for group in (LOADS, FAILOVERS, [UNREACHABLE], [DAMAGED], [START, EMPTY],
                                [SATURATION], [IDLE], [MANY_TOPICS])]
        if self.options.keep_warm and "kafka" in self.systems and groups[0]:
            self.run_warm(groups.pop(0))
        for number in range(1, self.options.rounds + 1):
            for names in filter(None, groups):
                for system in self.in_turn(number):
                    if START in names or EMPTY in names:
                        for _ in range(self.options.samples if START in names else 1):
                            self.measure_start(system, names, number)
                    elif system == "corelog" or names[0] not in CORELOG_ONLY:
                        self.measure(system, names, number)

    def in_turn(self, number: int) -> list[str]:
        return self.systems if number % 2 else self.systems[::-1]

    def run_warm(self, names: list[str]) -> None:
        """All rounds of the loads, with one Kafka cluster. It has no topics while Corelog runs."""
        with self.cluster("kafka", 1, is_idle=False) as kafka:
            kafka.cluster.start()
            log("kafka: warming the JVMs")
            kafka.warm_jvms(self.options.jvm_warm_up, names)
            for name in names:
                kafka.delete(name)
            for number in range(1, self.options.rounds + 1):
                for system in self.in_turn(number):
                    if system != "kafka":
                        self.measure(system, names, number)
                        continue
                    for name in names:
                        self.measure_one(kafka, system, name, number)
                        kafka.delete(name)

    @contextlib.contextmanager
    def cluster(self, system: str, number: int, is_idle: bool,
                has_links: bool = False) -> Iterator[Driver]:
        """Not started. Deletes its data afterwards, and its logs too unless it failed."""
        directory = Path(tempfile.mkdtemp(prefix=f"cluster-{system}-", dir=OUT))
        cluster = BenchCluster(system, self.setup, directory, is_idle=is_idle, has_links=has_links)
        earlier_failures = len(self.failures)
        log(f"round {number}: starting {system}")
        try:
            with contextlib.closing(cluster):
                yield Driver(self.bench, cluster, self.options.scale)
        except Unsupported as why:
            log(f"skipped: {why}")
        # The launcher reports a node that does not start as an AssertionError.
        except (AssertionError, OSError, subprocess.CalledProcessError) as error:
            self.fail(f"{system}, round {number}: {error}", cluster)
        finally:
            has_failed = len(self.failures) > earlier_failures
            for path in [node.data for node in cluster.nodes] if has_failed else [directory]:
                shutil.rmtree(path, ignore_errors=True)

    def measure_start(self, system: str, names: list[str], number: int) -> None:
        with self.cluster(system, number, is_idle=True) as driver:
            driver.cluster.prepare()
            os.sync()
            took = first_record_ms(driver.cluster)
            if START in names:
                self.record(START, system, number, {FIRST_RECORD: [took]})
            if EMPTY in names and not self.find(EMPTY, system, number):
                self.record(EMPTY, system, number, driver.measure_empty())

    def measure(self, system: str, names: list[str], number: int) -> None:
        is_idle = IDLE in names or MANY_TOPICS in names
        with self.cluster(system, number, is_idle, has_links=UNREACHABLE in names) as driver:
            driver.cluster.start()
            if system == "kafka" and names[0] in LOADS:
                log(f"{system}: warming the JVMs")
                driver.warm_jvms(self.options.jvm_warm_up, ["small"])
            for name in names:
                self.measure_one(driver, system, name, number)

    def measure_one(self, driver: Driver, system: str, name: str, number: int) -> None:
        log(f"{system}: {name}")
        try:
            readings = self.readings(driver, name)
            if system == "corelog" and IN_FLIGHT in readings:
                readings |= driver.measure_bound(readings)
            self.record(name, system, number, readings)
        except ChildProcessError as error:
            self.fail(f"{system}, {name}, round {number}: {error}", driver.cluster)

    def readings(self, driver: Driver, name: str) -> Readings:
        if name in FAILOVERS or name in HANDOVERS:
            failover = Failover(driver.cluster)
            return {LONGEST_WAIT: [failover.measure(name) for _ in range(self.options.samples)]}
        if name == SATURATION:
            return driver.measure_saturation(self.options.saturation)
        if name == MANY_TOPICS:
            return measure_many_topics(driver.cluster, self.options.topics, self.options.scale)
        if name == IDLE:
            return driver.measure_idle(self.options.idle_partitions)
        return driver.measure_load(name)

    def find(self, *key: object) -> Result | None:
        return next((one for one in self.results if (one.scenario, one.system, one.round) == key),
                    None)

    def record(self, name: str, system: str, number: int, readings: Readings) -> None:
        """Adds further samples to the earlier ones of the round."""
        if earlier := self.find(name, system, number):
            for metric, values in readings.items():
                earlier.readings[metric] += values
        else:
            self.results.append(Result(name, system, number, readings))

    def fail(self, message: str, cluster: Cluster) -> None:
        self.failures.append(f"{message}; logs are in {cluster.directory}")
        log(self.failures[-1])

    def report(self) -> None:
        if self.results:
            options = self.options
            text = (
                f"{BROKERS} combined nodes with {options.memory} MiB each"
                f"{''.join(f', Corelog with `{setting}`' for setting in options.corelog_set)},"
                f" replication factor {BROKERS}, acks=all; {CORES} cores,"
                f" Linux {os.uname().release}, scale {options.scale:g}.\n\n"
                f"{table(self.results, options.idle_partitions)}\n")
            (OUT / "cluster.md").write_text(text)
            (OUT / "cluster.jsonl").write_text(
                "".join(f"{json.dumps(asdict(result))}\n" for result in self.results))
            print(text)
            log(f"the table is in {OUT / 'cluster.md'}")
        for failure in self.failures:
            print(f"failed: {failure}", file=sys.stderr)


def main() -> int:
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    comparison = (Report(sys.argv[2:]) if sys.argv[1:2] == ["--report"]
                  else Comparison(parse_options()))
    # Kafka keeps a file open for each replica.
    _, open_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files, open_files))
    OUT.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as stack:
        if isinstance(comparison, Comparison) and UNREACHABLE in (
                comparison.options.scenarios or SCENARIOS):
            # Nothing can be downloaded afterwards.
            install_kafka()
            stack.enter_context(private_namespaces())
        stack.callback(comparison.report)
        comparison.run()
    return 1 if comparison.failures else 0


sys.exit(main())
