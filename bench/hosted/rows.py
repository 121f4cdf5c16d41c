"""What the benchmarks of this folder share: options, interleaved rounds and the table."""

import argparse
import json
import os
import shutil
import signal
import statistics
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from itertools import count
from pathlib import Path
from typing import TypeVar

from bench.replicated.common import log
from tests.cluster.nodes import Node

from .loads import Sample
from .servers import Corelog

HEADER = ("Measure", "A", "B", "A ÷ B", "Rounds", "Target", "CPU a request, µs: A; B", "Steal, %")
Server = TypeVar("Server", bound=Node)
Key = TypeVar("Key")


@dataclass(frozen=True)
class Row:
    """The samples of both sides, by round."""

    name: str
    a: Sequence[Sample]
    b: Sequence[Sample]
    target: str = ""
    is_difference: bool = False
    # The name by which `scripts/compare --report` keeps the row.
    key: str = ""

    def cells(self) -> list[str]:
        pairs = [(a.value, b.value) for a, b in zip(self.a, self.b, strict=True)]
        results = [a - b if self.is_difference else a / b for a, b in pairs]
        show = "{:+.2f}".format if self.is_difference else number
        values = [number(statistics.median(side)) for side in zip(*pairs, strict=True)]
        cpu = [[one.cpu_us for one in side if one.cpu_us is not None] for side in (self.a, self.b)]
        steal = [one.steal_percent for one in (*self.a, *self.b) if one.steal_percent is not None]
        return [self.name, *values, show(statistics.median(results)), "; ".join(map(show, results)),
                self.target, "; ".join(number(statistics.median(side)) for side in cpu if side),
                f"{max(steal):.1f}" if steal else ""]


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:#.3g}"


class Site(ExitStack):
    """The servers of one group of rows, which end with it."""

    def __init__(self, options: argparse.Namespace, directory: Path) -> None:
        super().__init__()
        self.options, self.directories = options, (directory / str(n) for n in count())
        self.seconds: int = options.seconds

    def start(self, server: Server) -> Server:
        self.callback(shutil.rmtree, server.data, ignore_errors=True)
        self.callback(server.close)
        server.start()
        return server

    def corelog(self, binary: Path | None = None, *, has_services: bool = True) -> Corelog:
        binary = binary or self.options.corelog
        return self.start(Corelog(next(self.directories), binary, has_services=has_services))

    def interleave(self, sides: Mapping[Key, Callable[[], Sample]],
                   extra_rounds: int = 0) -> dict[Key, list[Sample]]:
        """Each round measures every side, and begins one side further."""
        names = list(sides)
        samples: dict[Key, list[Sample]] = {name: [] for name in names}
        for turn in range(self.options.rounds + extra_rounds):
            for name in names[turn % len(names):] + names[:turn % len(names)]:
                samples[name].append(sides[name]())
        return samples


Rows = Mapping[str, Callable[[Site], Iterator[Row]]]


def executable(text: str) -> Path:
    if not (Path(text).is_file() and os.access(text, os.X_OK)):
        raise argparse.ArgumentTypeError(f"{text} is not an executable file")
    return Path(text).resolve()


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is not a whole number of at least 1")
    return int(text)


def parse(parser: argparse.ArgumentParser, rows: Rows,
          numbers: Iterable[tuple[str, int, str]]) -> argparse.Namespace:
    """Adds the common options, and `numbers`, each with its flag, default and meaning."""
    parser.add_argument("rows", nargs="*", metavar="ROW", help=f"{', '.join(rows)}; by default all")
    parser.add_argument("--corelog", type=executable, required=True, metavar="BINARY")
    parser.add_argument("--bench", type=executable, metavar="BINARY",
                        help="corelog-bench; by default the one beside --corelog")
    parser.add_argument("--dir", type=Path, help="for the data; by default that of --corelog")
    parser.add_argument("--json", type=Path, metavar="FILE", help="append each row's samples")
    for flag, default, meaning in numbers:
        parser.add_argument(f"--{flag}", type=positive, default=default, metavar="N",
                            help=f"{meaning} ({default})")
    options = parser.parse_intermixed_args()
    options.rows = options.rows or list(rows)
    options.bench = options.bench or options.corelog.with_name("corelog-bench")
    options.dir = (options.dir or options.corelog.parent).resolve()
    if unknown := set(options.rows) - set(rows):
        parser.error(f"no row {unknown.pop()}; choose from {', '.join(rows)}")
    if not options.dir.is_dir():
        parser.error(f"{options.dir} is not a directory")
    return options


def print_table(benchmark: str, rows: Rows, options: argparse.Namespace) -> int:
    """Measures the chosen rows, and returns the exit status."""
    table, failures = [HEADER, ["---"] * len(HEADER)], 0
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    for name in options.rows:
        directory = Path(tempfile.mkdtemp(prefix=f"{benchmark}-{name}-", dir=options.dir))
        try:
            with Site(options, directory) as site:
                for row in rows[name](site):
                    table.append(row.cells())
                    log(f"{row.name}: {row.cells()[3]}")
                    if options.json:
                        with options.json.open("a") as file:
                            print(json.dumps(asdict(row)), file=file)
            shutil.rmtree(directory)
        except (AssertionError, OSError) as failure:
            log(f"FAILED {name}: {failure}\nThe logs are in {directory}")
            failures += 1
    print("\n".join(f"| {' | '.join(cells)} |" for cells in table))
    return 1 if failures else 0
