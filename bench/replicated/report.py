"""`scripts/compare --report`: measures the tables of bench/RESULTS.md."""

import argparse
import contextlib
import itertools
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Collection
from pathlib import Path
from statistics import geometric_mean

from cluster.nodes import NEWEST_KAFKA

from .balloon import await_reports
from .common import CORES, OUT, check_options, log
from .first_hour import FirstHour
from .goals import FIRST_HOUR, GROUPS, MATRIX, PARTS
from .matrix import (
    BASELINE,
    COLUMNS,
    CORELOG,
    EQUALISED,
    GROWING,
    KAFKA,
    PROFILES,
    RAW_DISK,
    ROWS,
    STEADY,
    TMPFS,
)
from .production import measure_production
from .publish import parts_of, publish
from .render import Saved
from .runner import Runner
from .scenarios import BOUND, IN_FLIGHT, Readings, measure_disk
from .systems import MACHINE_MIB, BenchCluster
from .topics import Topic

# One pass of Kafka's warm-up over the rows.
PASS_S = 10


def names_of(known: Collection[str]) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        for name in text.split(","):
            if name not in known:
                raise argparse.ArgumentTypeError(f"{name!r} is none of {', '.join(known)}")
        return text.split(",")
    return parse


def parse_options(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/compare --report",
        description="Compares Corelog with Kafka. A complete run of the default rows rewrites"
        " bench/RESULTS.md and bench/ratios.svg. Relative paths start at the repository's root.")
    add = parser.add_argument
    further = list(itertools.chain(*PARTS.values()))
    add("rows", nargs="*", type=names_of([*ROWS, *further, *GROUPS]), metavar="ROW",
        help=f"{', '.join(ROWS)} (default: these). Without columns: {', '.join(further)};"
        f" or their groups: {', '.join(GROUPS)}")
    add("--column", type=names_of(COLUMNS), default=list(COLUMNS), metavar="NAME,...",
        help=f"{', '.join(COLUMNS)} (default: all)")
    add("--system", type=names_of((CORELOG, KAFKA)), default=[CORELOG, KAFKA], metavar="NAME,...",
        help="corelog, kafka (default: both)")
    add("--corelog", type=Path, metavar="BINARY", help="the broker (default: from scripts/pgo)")
    add("--bench", type=Path, metavar="BINARY", help="corelog-bench (default: a build with LTO)")
    add("--baseline", type=Path, metavar="BINARY", help="also measure this build of Corelog")
    add("--corelog-set", action="append", default=[], metavar="KEY=VALUE",
        help="a setting of Corelog, but not of the baseline")
    add("--rounds", type=int, default=1, help="repetitions (default: 1)")
    add("--seconds", type=float, default=COLUMNS[STEADY][1],
        help="the length of a measurement in steady state (default: %(default)s)")
    add("--scale", type=float, default=1,
        help="factor for all durations; below 1 also for the filling of logs (default: 1)")
    add("--jvm-warm-up", type=int, default=360, metavar="SECONDS",
        help="the longest warm-up of Kafka, before scaling (default: %(default)s)")
    add("--no-consumer", action="store_true", help="leave out the consumer, to see its cost")
    add("--tmpfs", type=Path, default=Path("/dev/shm"), metavar="DIR",
        help="a directory on tmpfs, with room for 8 GiB (default: %(default)s)")
    add("--results", type=Path, metavar="FILE",
        help="add to these results; a repeated measurement replaces the earlier one")
    add("--render", action="store_true", help="measure nothing, and show --results")
    add("--publish", action="store_true",
        help="rewrite the measured parts of both files, even after a partial run")
    options = parser.parse_intermixed_args(arguments)
    check_options(parser, options, {"scale": 0.01, "seconds": 1, "jvm_warm_up": 1, "rounds": 1},
                  (options.corelog, options.bench, options.baseline))
    if options.render and not (options.results and options.results.is_file()):
        parser.error("--render needs --results with the file of an earlier run")
    if options.results and not options.results.parent.is_dir():
        parser.error(f"{options.results.parent} is no directory")
    if TMPFS in options.column and not options.render and mount(options.tmpfs, "FSTYPE") != TMPFS:
        parser.error(f"{options.tmpfs} is not on tmpfs; name such a directory with --tmpfs")
    return options


def output(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.stdout.strip()


def mount(path: Path, field: str) -> str:
    return output("findmnt", "--noheadings", "--output", field, "--target", path).split("\n")[-1]


def machine() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    expiry_s = int(Path("/proc/sys/vm/dirty_expire_centisecs").read_text()) // 100
    return (f"{CORES} cores ({model[1] if model else os.uname().machine}) for brokers and clients,"
            f" {MACHINE_MIB / 1024:.0f} GiB, Linux {os.uname().release}, {mount(OUT, 'FSTYPE')}"
            f"{' with `discard`' if 'discard' in mount(OUT, 'OPTIONS').split(',') else ''};"
            f" dirty pages expire after {expiry_s} s")


class Report(Runner):
    def __init__(self, arguments: list[str]) -> None:
        super().__init__(parse_options(arguments))
        self.arguments = arguments
        self.topic_numbers = itertools.count()
        # The warm Kafka, and the stack that stops it.
        self.kafka: BenchCluster | None = None
        self.kafka_stack = contextlib.ExitStack()

    def run(self) -> None:
        if self.options.render:
            return
        log(f"results go to {self.path}")
        named = list(itertools.chain(*self.options.rows)) or list(ROWS)
        chosen = {row for name in named for row in GROUPS.get(name, [name])}
        for part, rows in ({MATRIX: list(ROWS)} | PARTS).items():
            if not (names := [name for name in rows if name in chosen]):
                continue
            self.round = 1
            self.save({"run": self.description(), "part": part,
                       "has_defaults": not (self.options.corelog_set or self.options.no_consumer)})
            with self.attempt(part):
                if part == MATRIX:
                    self.measure_matrix(names)
                elif part == FIRST_HOUR:
                    FirstHour(self, names).run()
                else:
                    measure_production(self, names)

    def measure_matrix(self, chosen: list[str]) -> None:
        if KAFKA in self.systems:
            with self.attempt("the raw disk"):
                self.record_values(RAW_DISK, RAW_DISK, self.raw_disk())
        for nodes in sorted({ROWS[name].nodes for name in chosen}):
            names = [name for name, row in ROWS.items() if name in chosen and row.nodes == nodes]
            with self.kafka_stack:
                for number, name in itertools.product(range(1, self.options.rounds + 1), names):
                    self.round = number
                    self.measure_row(name, names)
            self.kafka = None

    def description(self) -> str:
        builds = [f"{'baseline ' if system == BASELINE else ''}{output(binary, '--version')}"
                  for system, binary in self.binaries.items()]
        if KAFKA in self.systems:
            java = " ".join(output("java", "--version").split()[:2])
            builds.append(f"Apache Kafka {NEWEST_KAFKA} on {java}")
        # The builds are named by their versions, since paths mean nothing elsewhere.
        flags = re.sub(r" --(corelog|bench|baseline|results|tmpfs)[ =]('[^']*'|\S+)", "",
                       shlex.join(["--report", *self.arguments]))
        return f"`scripts/compare {flags}`: {'; '.join(builds)}. {machine()}."

    def measure_bound(self, name: str, column: str, load: Readings) -> None:
        found = measure_disk(
            self.bench, OUT, "bound", "--bytes-in-flight", f"{load[IN_FLIGHT][0]:.0f}",
            "--replicas", str(ROWS[name].nodes), "--seconds", f"{0.5 * self.options.scale:.3f}s")
        self.record(f"{name}/{column}", RAW_DISK, {BOUND: [found["durable bound"]]})

    def topic(self, cluster: BenchCluster, name: str, column: str) -> Topic:
        topic = Topic(self.bench, cluster, f"bench{next(self.topic_numbers)}", ROWS[name],
                      is_on_tmpfs=column == TMPFS, is_retained=column != GROWING,
                      has_consumer=column != GROWING and not self.options.no_consumer)
        topic.create()
        return topic

    def warm_kafka(self, names: list[str]) -> BenchCluster:
        """Runs the rows in turn until their rates stop rising. On tmpfs no disk caps the rates."""
        nodes, has_tmpfs = ROWS[names[0]].nodes, TMPFS in self.options.column
        kafka = self.kafka_stack.enter_context(self.cluster(KAFKA, nodes, has_tmpfs))
        column, scale = TMPFS if has_tmpfs else STEADY, self.options.scale
        seconds = PASS_S * scale / len(names)
        # Code that was compiled before the first flush or deletion would be compiled again.
        for name in names[0], names[-1]:
            topic = self.topic(kafka, name, column)
            topic.alter(EQUALISED[KAFKA][1])
            topic.load(scale)
            topic.delete()
        topics = [self.topic(kafka, name, column) for name in names]
        self.warm(kafka, str(nodes),
                  lambda: geometric_mean(one.load(seconds)["requests/s"][0] for one in topics))
        for topic in topics:
            topic.delete()
        return kafka

    def measure_row(self, name: str, group: list[str]) -> None:
        """`group` has the rows that share a Kafka."""
        systems = self.systems if self.round % 2 else self.systems[::-1]
        turns = [(one, [column]) for column in (TMPFS, GROWING) for one in systems]
        for system in systems:
            turns.append((system, [STEADY, EQUALISED[system][0]]))
            turns += [(system, [one]) for one, row in PROFILES.items()
                      if (system, name) == (CORELOG, row)]
        for system, offered in turns:
            columns = [column for column in offered if column in self.options.column]
            if not columns:
                continue
            with self.attempt(f"{name}/{'+'.join(columns)}, {system}"):
                if system == KAFKA:
                    self.measure_kafka(name, columns, group)
                else:
                    self.measure_corelog(system, name, columns)
            if self.kafka is None:
                self.kafka_stack.close()

    def measure_kafka(self, name: str, columns: list[str], group: list[str]) -> None:
        """A Kafka that cannot delete the topic is discarded."""
        kafka, self.kafka = self.kafka or self.warm_kafka(group), None
        topic = self.topic(kafka, name, columns[0])
        with self.attempt(f"{name}/{'+'.join(columns)}, {KAFKA}"):
            self.measure(topic, KAFKA, name, columns)
        topic.delete()
        self.kafka = kafka

    def measure_corelog(self, system: str, name: str, columns: list[str]) -> None:
        first = columns[0]
        profile = first if first in PROFILES else None
        with self.cluster(system, ROWS[name].nodes, first == TMPFS, profile) as cluster:
            readings = self.measure(self.topic(cluster, name, first), system, name, columns)
            if system == CORELOG and first in (STEADY, GROWING):
                # Before the data are deleted, since discards would lower the bound.
                cluster.close()
                await_reports(self.options.scale)
                self.measure_bound(name, first, readings)

    def measure(self, topic: Topic, system: str, name: str, columns: list[str]) -> Readings:
        """The columns share one filled log. Returns the readings of the last."""
        scale = self.options.scale
        os.sync()
        await_reports(scale)
        if topic.is_retained:
            topic.fill(scale)
        for column in columns:
            warm_up, seconds = COLUMNS[column]
            if column == EQUALISED[system][0]:
                topic.alter(EQUALISED[system][1])
                # Otherwise Kafka's first flushes would write its whole page cache.
                os.sync()
            topic.load(warm_up * scale)
            readings = topic.load((self.options.seconds if column == STEADY else seconds) * scale)
            self.record(f"{name}/{column}", system, readings)
        return readings

    def report(self) -> None:
        if self.path.exists():
            saved = Saved(self.path)
            parts = parts_of(saved)
            print("\n\n".join(part.markdown() for part in parts.values()))
            if self.options.publish or saved.is_complete():
                with self.attempt("publishing"):
                    publish(self.bench, parts if self.options.publish else {MATRIX: saved})
                    log("wrote bench/RESULTS.md and bench/ratios.svg")
            log(f"the results are in {self.path}")
        for failure in self.failures:
            print(f"failed: {failure}; brokers' logs are in {OUT}", file=sys.stderr)
