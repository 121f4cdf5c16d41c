"""`scripts/compare --report`: measures the tables of bench/RESULTS.md."""

import argparse
import contextlib
import hashlib
import itertools
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from statistics import geometric_mean

from tests.cluster.nodes import NEWEST_KAFKA

from . import page
from .balloon import await_reports
from .common import CORES, OUT, ROOT, check_options, log
from .failover import Failover, java_producer
from .first_hour import FirstHour
from .headline import measure_headline
from .matrix import (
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
from .partitions import measure_partitions
from .parts import (
    FAILOVER,
    FIRST_HOUR,
    GROUPS,
    HEADLINE,
    JAVA_WAIT,
    MATRIX,
    PARTITIONS,
    PARTS,
    PRODUCTION,
    QUEUES,
    SLOW_NODE,
)
from .production import measure_production
from .publish import DATA, blocks, publish
from .queues import measure_queues
from .render import details
from .rounds import Rounds
from .runner import Runner
from .scenarios import BOUND, IN_FLIGHT, LONGEST_WAIT, Readings, measure_disk
from .scripted import measure_scripted
from .slow_node import measure_slow_node
from .systems import BROKERS, MACHINE_MIB, BenchCluster
from .topics import Topic

# One pass of Kafka's warm-up over the rows.
PASS_S = 10
LOADS = {MATRIX: list(ROWS)} | PARTS
PACKAGED = "the packages' build"
# A file of results has one value of each. With any but the default, the page is not rewritten.
DEFAULTS = {"scale": 1, "seconds": COLUMNS[STEADY][1], "corelog_set": [], "no_consumer": False}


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
        description="Compares Corelog with Kafka. Without ROW and --column it measures what"
        " bench/RESULTS.md needs and this build's results still lack, and then rewrites that page,"
        " its charts and its data file. Relative paths start at the repository's root.")
    add = parser.add_argument
    further = list(itertools.chain(*PARTS.values()))
    add("rows", nargs="*", type=names_of([*ROWS, *further, *GROUPS]), metavar="ROW",
        help=f"{', '.join(ROWS)} (with --column: these). Without columns: {', '.join(further)};"
        f" or their groups: {', '.join(GROUPS)}")
    add("--column", type=names_of(COLUMNS), metavar="NAME,...",
        help=f"{', '.join(COLUMNS)} (with ROW: all)")
    add("--part", type=names_of(LOADS), default=list(LOADS), metavar="NAME,...",
        help=f"only these parts: {', '.join(LOADS)}")
    add("--again", action="store_true", help="also repeat what the page's results already have")
    add("--system", type=names_of((CORELOG, KAFKA)), default=[CORELOG, KAFKA], metavar="NAME,...",
        help="corelog, kafka (default: both)")
    add("--corelog", type=Path, metavar="BINARY", help="the broker (default: from scripts/pgo)")
    add("--built-as", default="", metavar="TEXT",
        help="how --corelog was built, for the page: 'a release build', for example")
    add("--bench", type=Path, metavar="BINARY", help="corelog-bench (default: a build with LTO)")
    add("--baseline", type=Path, metavar="BINARY", help="also measure this build of Corelog")
    add("--corelog-set", action="append", default=[], metavar="KEY=VALUE",
        help="a setting of Corelog, but not of the baseline")
    add("--rounds", type=int, help=f"repetitions (default: {page.ROUNDS} for the page, else 1)")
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
    add("--page", type=Path, default=ROOT / "bench/RESULTS.md", metavar="FILE",
        help="the page, beside which the charts and the data file are written")
    add("--render", action="store_true",
        help="measure nothing: show --results or the page's data file, and rewrite the page")
    add("--publish", action="store_true",
        help="rewrite the page even after a partial or short run; its other rows stay")
    return checked(parser, parser.parse_intermixed_args(arguments))


def checked(parser: argparse.ArgumentParser, options: argparse.Namespace) -> argparse.Namespace:
    options.is_page = not (options.rows or options.column)
    options.column = options.column or (page.COLUMNS if options.is_page else list(COLUMNS))
    if options.rounds is None:
        options.rounds = page.ROUNDS if options.is_page else 1
    check_options(parser, options, {"scale": 0.01, "seconds": 1, "jvm_warm_up": 1, "rounds": 1},
                  (options.corelog, options.bench, options.baseline))
    if options.render:
        options.results = options.results or options.page.with_name(DATA)
        if not options.results.is_file():
            parser.error(f"{options.results} is missing; name an earlier run's with --results")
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
        OUT.mkdir(parents=True, exist_ok=True)
        conditions = {} if self.options.render else self.describe()
        # The same command finds the page's results again.
        name = (hashlib.sha256(repr(conditions).encode()).hexdigest()[:8]
                if self.options.is_page else time.strftime("%Y%m%d-%H%M%S"))
        self.saved = Rounds(self.options.results or OUT / f"report-{name}.jsonl")
        self.saved.begin(conditions)
        self.topic_numbers = itertools.count()
        # The warm Kafka, and the stack that stops it.
        self.kafka: BenchCluster | None = None
        self.kafka_stack = contextlib.ExitStack()

    def run(self) -> None:
        if self.options.render:
            return
        log(f"results go to {self.saved.path}")
        chosen = self.chosen()
        for part, loads in LOADS.items():
            if part in self.options.part and (names := [one for one in loads if one in chosen]):
                self.round, began = 1, time.monotonic()
                log(f"{part}: {', '.join(names)}")
                with self.attempt(part):
                    self.measure_part(part, names)
                log(f"{part} took {(time.monotonic() - began) / 60:.1f} minutes")

    def chosen(self) -> set[str]:
        options = self.options
        if options.is_page:
            return {line.load for line in page.LINES
                    if options.again or not line.is_measured(self.saved, options.rounds)}
        named = list(itertools.chain(*options.rows)) or list(ROWS)
        return {row for name in named for row in GROUPS.get(name, [name])}

    def measure_part(self, part: str, names: list[str]) -> None:
        if part == MATRIX:
            self.measure_matrix(names)
        elif part == HEADLINE:
            measure_headline(self, names)
        elif part == FIRST_HOUR:
            FirstHour(self, names).run()
        elif part == PRODUCTION:
            measure_production(self, names)
        elif part == FAILOVER:
            self.measure_failover(names)
        elif part == SLOW_NODE:
            measure_slow_node(self)
        elif part == PARTITIONS:
            measure_partitions(self, names)
        elif part == QUEUES:
            measure_queues(self, names)
        else:
            measure_scripted(self, part, names)

    def measure_failover(self, names: list[str]) -> None:
        """A round is one fault of each kind. A cluster is given up after a failed measurement."""
        sides: dict[str, Failover] = {}

        def measure(name: str, system: str) -> None:
            with self.attempt(f"{name}, {system}"):
                failover = sides.pop(system)
                values = {LONGEST_WAIT: failover.measure(name), JAVA_WAIT: failover.java_wait_ms}
                self.record_values(f"{name}/{FAILOVER}", system, values)
                sides[system] = failover

        with contextlib.ExitStack() as stack:
            for system in self.systems:
                with self.attempt(f"{FAILOVER}, {system}"):
                    cluster = stack.enter_context(
                        self.cluster(system, BROKERS, has_tmpfs=False, part=FAILOVER))
                    failover = Failover(cluster)
                    failover.java = stack.enter_context(java_producer(cluster))
                    sides[system] = failover
            for in_turn in self.rounds(names):
                for name in in_turn:
                    if name.startswith("pause"):
                        # The Java producers only sleep through their timeouts.
                        with ThreadPoolExecutor() as pool:
                            list(pool.map(partial(measure, name), list(sides)))
                    else:
                        for system in list(sides):
                            measure(name, system)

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

    def describe(self) -> dict[str, str]:
        """Builds with and without a profile have the same version, but not the same checksum."""
        java = " ".join(output("java", "--version").split()[:2])
        found: dict[str, str] = {}
        for system, binary in self.binaries.items():
            name = "build" if system == CORELOG else system
            with binary.open("rb") as file:
                found |= {name: output(binary, "--version"),
                          f"{name}'s SHA-256": hashlib.file_digest(file, "sha256").hexdigest()}
        flags = []
        for name, default in DEFAULTS.items():
            if (value := getattr(self.options, name)) != default:
                flag = f"--{name.replace('_', '-')}"
                flags += [flag if one is True else f"{flag}={one}"
                          for one in (value if isinstance(value, list) else [value])]
        if CORELOG in self.binaries:
            found["built as"] = self.options.built_as if self.options.corelog else PACKAGED
        congestion = Path("/proc/sys/net/ipv4/tcp_congestion_control").read_text().strip()
        return found | {"rival": f"Apache Kafka {NEWEST_KAFKA} on {java}", "machine": machine(),
                        "congestion control": congestion,
                        "flags": shlex.join(flags)}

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
            if system == CORELOG and first in (STEADY, GROWING) and not self.options.is_page:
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
        options, saved = self.options, self.saved
        is_brief = options.is_page and not options.render
        print("\n\n".join(blocks(saved).values()) if is_brief else details(saved))
        missing = dict.fromkeys(
            line.load for line in page.LINES if not line.is_measured(saved, page.ROUNDS))
        if missing and options.is_page:
            log(f"the page lacks {page.ROUNDS} rounds of {', '.join(missing)}")
        if options.publish or not (missing or saved.conditions.get("flags")):
            with self.attempt("publishing"):
                publish(self.bench, saved, options.page)
                log(f"wrote {options.page}, its charts and {DATA}")
        log(f"the results are in {saved.path}")
        for failure in self.failures:
            print(f"failed: {failure}; brokers' logs are in {OUT}", file=sys.stderr)
