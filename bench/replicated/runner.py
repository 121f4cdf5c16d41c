"""What all parts of the report need: builds, clusters, a warm Kafka and the file of results."""

import argparse
import contextlib
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeVar

from tests.cluster.admin import NotYet

from .common import OUT, log, lto_build, pgo_build
from .jit import WARM_COMPILING, WARM_RISE, CompilerMeter, compilers_first
from .matrix import (
    BASELINE,
    COMPILING,
    CORELOG,
    IS_WARM,
    KAFKA,
    LAST_RISE,
    WARMED_FOR,
    profile_settings,
)
from .parts import HEADLINE, MATRIX, PRODUCTION
from .render import brief
from .rounds import Rounds
from .scenarios import STEAL, Readings, measure_disk
from .standing import Standing, Values
from .systems import BROKERS, BenchCluster, Setup, default_memory_mib
from .usage import machine_ticks, steal_since

# The launcher reports a node that does not start as an AssertionError.
FAILURES = (AssertionError, NotYet, OSError, subprocess.CalledProcessError)
Side = TypeVar("Side")


class Runner:
    saved: Rounds

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.bench: Path = (options.bench or lto_build("corelog-bench")).resolve()
        self.binaries: dict[str, Path] = {}
        if CORELOG in options.system and not options.render:
            self.binaries[CORELOG] = (options.corelog or pgo_build()).resolve()
        if options.baseline:
            self.binaries[BASELINE] = options.baseline.resolve()
        self.systems = [*self.binaries, *([KAFKA] if KAFKA in options.system else [])]
        self.failures: list[str] = []
        self.round = 1
        self.ticks = machine_ticks()

    def record(self, scenario: str, system: str, readings: Readings) -> None:
        """A load that has not measured the steal gets that of its whole attempt."""
        steal = {} if STEAL in readings else {STEAL: [steal_since(self.ticks)]}
        self.saved.add((scenario, system), self.round, readings | steal)
        log(f"round {self.round}, {scenario}, {system}: {brief(readings)}")

    def record_values(self, scenario: str, system: str, values: Values) -> None:
        self.record(scenario, system, {name: [value] for name, value in values.items()})

    @contextlib.contextmanager
    def attempt(self, what: str) -> Iterator[None]:
        self.ticks = machine_ticks()
        try:
            yield
        except FAILURES as error:
            self.failures.append(f"{what}, round {self.round}: {error}")
            log(f"failed: {self.failures[-1]}")

    def raw_disk(self) -> Values:
        size = max(round(512 * min(self.options.scale, 1)), 16)
        return measure_disk(self.bench, OUT, "raw", "--writes", "2000",
                            "--sequential-bytes", f"{size}MiB")

    @contextlib.contextmanager
    def cluster(self, system: str, nodes: int, has_tmpfs: bool,
                profile: str | None = None, part: str = MATRIX) -> Iterator[BenchCluster]:
        """Deletes its data afterwards, and its logs too unless a measurement has failed."""
        settings = profile_settings(profile) if profile else {}
        if system == CORELOG:
            settings |= dict(setting.split("=", 1) for setting in self.options.corelog_set)
        setup = Setup(self.binaries.get(system, Path()), default_memory_mib(nodes), settings,
                      has_default_retention=part not in (HEADLINE, MATRIX),
                      is_secured=part == PRODUCTION)
        directory = Path(tempfile.mkdtemp(prefix=f"report-{system}-", dir=OUT))
        earlier_failures = len(self.failures)
        with contextlib.ExitStack() as stack:
            cluster = BenchCluster(system, setup, directory, is_idle=False, nodes=nodes)
            if has_tmpfs:
                scratch = tempfile.TemporaryDirectory(prefix="corelog-", dir=self.options.tmpfs)
                cluster.tmpfs = Path(stack.enter_context(scratch)).resolve()
            try:
                cluster.start()
                yield cluster
            finally:
                cluster.close()
                for node in cluster.nodes:
                    shutil.rmtree(node.data, ignore_errors=True)
        if len(self.failures) == earlier_failures:
            shutil.rmtree(directory)

    def warm(self, kafka: BenchCluster, name: str, one_pass: Callable[[], float]) -> None:
        """Repeats the pass until the rate that it returns stops rising."""
        started, rates = time.monotonic(), list[float]()
        with compilers_first(kafka.brokers):
            while True:
                meter = CompilerMeter(kafka.brokers)
                rates.append(one_pass())
                compiling, elapsed = meter.percent_of_cores(), time.monotonic() - started
                log(f"warming Kafka: mean rate {rates[-1]:,.0f}, compilers {compiling:.0f} %")
                if len(rates) > 2:
                    rise = max(rates[-2:]) / max(rates[:-2])
                    is_warm = rise <= WARM_RISE and compiling <= WARM_COMPILING
                    if is_warm or elapsed >= self.options.jvm_warm_up * self.options.scale:
                        break
        self.record_values(f"warm-up/{name}", KAFKA, {
            WARMED_FOR: elapsed, IS_WARM: is_warm, LAST_RISE: rise, COMPILING: compiling})

    @contextlib.contextmanager
    def standing(self, system: str, part: str) -> Iterator[Standing]:
        nodes = BROKERS if part == PRODUCTION else 1
        with self.cluster(system, nodes, has_tmpfs=False, part=part) as cluster:
            yield Standing(system, cluster, self.bench, self.options.scale)

    @contextlib.contextmanager
    def all_standing(self, part: str,
                     warming_pass: Callable[[Standing], float]) -> Iterator[list[Standing]]:
        """A cluster of each system. Corelog starts last, after Kafka's warm-up."""
        with contextlib.ExitStack() as stack:
            started: dict[str, Standing] = {}
            for system in reversed(self.systems):
                started[system] = stack.enter_context(self.standing(system, part))
                if system == KAFKA:
                    self.warm(started[KAFKA].cluster, part, lambda: warming_pass(started[KAFKA]))
                    started[KAFKA].settle()
            yield [started[system] for system in self.systems]

    def rounds(self, sides: list[Side]) -> Iterator[list[Side]]:
        """Begins each round, and gives its order."""
        for number in range(1, self.options.rounds + 1):
            self.round = number
            yield sides if number % 2 else sides[::-1]
