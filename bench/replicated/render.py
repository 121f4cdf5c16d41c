"""The report's saved results, as Markdown and as the README's chart."""

import json
import sys
from collections.abc import Iterable
from pathlib import Path
from statistics import median

from .goals import MATRIX
from .matrix import (
    BASELINE,
    BOUND_TARGET,
    CACHING,
    CACHING_TARGET,
    COLUMNS,
    COMPILING,
    CORELOG,
    DURABLE,
    GROWING,
    IS_WARM,
    KAFKA,
    LAST_RISE,
    MAX_LAG_S,
    PROFILES,
    RAW_DISK,
    RAW_DISK_TARGET,
    RAW_SYNC,
    RAW_WRITE,
    ROWS,
    STEADY,
    STORED,
    TMPFS,
    WARMED_FOR,
)
from .scenarios import (
    BOUND,
    CLIENT_CPU,
    DRIFT,
    FETCHES,
    IDLE_CORES,
    LAG,
    MEASURED_FOR,
    RESETS,
    STEAL,
    TRIMMED,
    Readings,
)
from .table import Result, number

RATE, P50, P99 = "records/s", "answer p50, ms", "answer p99, ms"
CPU = "CPU of all brokers per request, µs"
TITLES = {
    STEADY: "Steady state", GROWING: "Growing log", TMPFS: "On tmpfs",
    DURABLE: "Both acknowledge from disk", CACHING: "Both acknowledge from memory"}
CHARTED = {
    STEADY: "Steady state with a consumer, default settings",
    DURABLE: f"{TITLES[DURABLE]}: flush.messages=1",
    CACHING: f"{TITLES[CACHING]}: write.caching"}
# Headings and metrics.
COSTS = {
    "Records/s": RATE, "MB/s": "MB/s", "p99, ms": P99, "CPU, µs": CPU,
    "Writes": "device writes per request", "Flushes": "device flushes per request",
    "Idle, %": IDLE_CORES, "Steal, %": STEAL}
CHECKS = {
    "Seconds": MEASURED_FOR, "Partitions trimmed": TRIMMED, "Stored, MB": STORED,
    "Peak lag, s": LAG, "Fetches/s": FETCHES, "Client's CPU, µs": CLIENT_CPU,
    "Second half ÷ first": DRIFT, "JIT, %": COMPILING}

# A row, a column and a system.
Cell = tuple[str, str, str]
# The chart's headings, each with its titles and their rounds' ratios.
Bars = list[tuple[str, list[tuple[str, list[float]]]]]


def figure(value: float) -> str:
    """Three digits, without an exponent."""
    return number(float(f"{round(value, 3):.3g}"))


def middle(values: list[float]) -> str:
    return figure(median(values)) if values else ""


def brief(readings: Readings) -> str:
    shown = COSTS | {"Lag, s": LAG} if RATE in readings else {name: name for name in readings}
    return "; ".join(f"{name} {middle(readings[metric])}" for name, metric in shown.items()
                     if metric in readings)


def grid(title: str, note: str, head: Iterable[str], rows: list[list[str]]) -> list[str]:
    """The paragraphs of a section, without empty rows and columns."""
    rows = [row for row in rows if any(row[1:])]
    columns = [column for column in zip(head, *rows, strict=True) if any(column[1:])]
    lines = [f"| {' | '.join(line)} |" for line in zip(*columns, strict=True)]
    lines.insert(1, "|---" * len(columns) + "|")
    return [f"## {title}", note, "\n".join(lines)] if rows else []


def pair(name: str, column: str) -> tuple[Cell, Cell]:
    """At equal durability, the system that keeps its defaults is taken from the steady state."""
    return ((name, STEADY if column == DURABLE else column, CORELOG),
            (name, STEADY if column == CACHING else column, KAFKA))


class Saved:
    def __init__(self, path: Path) -> None:
        # The commands, by part of the report.
        self.runs: dict[str, list[str]] = {}
        self.has_defaults = True
        self.results: dict[tuple[str, str], dict[int, Readings]] = {}
        for line, text in enumerate(path.read_bytes().splitlines(), 1):
            try:
                fields = json.loads(text)
                if "run" in fields:
                    self.runs.setdefault(fields.get("part", MATRIX), []).append(fields["run"])
                    self.has_defaults &= fields["has_defaults"]
                else:
                    one = Result(**fields)
                    rounds = self.results.setdefault((one.scenario, one.system), {})
                    rounds[one.round] = one.readings
            except (KeyError, TypeError, ValueError) as error:
                sys.exit(f"{path}:{line}: not a result of scripts/compare --report: {error}")

    def rounds(self, cell: Cell, metric: str) -> dict[int, float]:
        rounds = self.results.get((f"{cell[0]}/{cell[1]}", cell[2]), {})
        return {n: readings[metric][0] for n, readings in rounds.items() if metric in readings}

    def values(self, cell: Cell, metric: str) -> list[float]:
        return list(self.rounds(cell, metric).values())

    def ratios(self, own: Cell, other: Cell, metric: str = RATE) -> list[float]:
        others = self.rounds(other, metric)
        return [value / others[n] for n, value in self.rounds(own, metric).items() if others.get(n)]

    def raw(self, metric: str) -> list[float]:
        return [one[metric][0] for one in self.results.get((RAW_DISK, RAW_DISK), {}).values()]

    def disk_shares(self, name: str, column: str) -> list[float]:
        """Corelog's share of the durable bound, or with write.caching of the raw disk."""
        limits = ([raw / ROWS[name].nodes for raw in self.raw(RAW_WRITE)] if column == CACHING
                  else self.values((name, column, RAW_DISK), BOUND))
        return [own / median(limits) for own in self.values((name, column, CORELOG), "MB/s")
                if limits]

    def flaws(self, cell: Cell) -> list[str]:
        """The conditions that a round of the cell has not met."""
        name, column, system = cell
        found = {
            "the consumer fell behind": max(self.values(cell, LAG), default=0) > MAX_LAG_S,
            "retention overtook the consumer": any(self.values(cell, RESETS)),
            "retention did not delete in every partition":
                column == STEADY and min(self.values(cell, TRIMMED), default=1) < 1,
            "the warm-up ended at its time limit":
                not all(self.values(("warm-up", str(ROWS[name].nodes), system), IS_WARM))}
        return [f"{system.title()}: {flaw}" for flaw, is_found in found.items() if is_found]

    def pair_flaws(self, name: str, column: str) -> list[str]:
        return [flaw for cell in pair(name, column) for flaw in self.flaws(cell)]

    def verdict(self, name: str, column: str) -> str:
        row, ratios = ROWS[name], self.ratios(*pair(name, column))
        if not ratios:
            return ""
        targets = {STEADY: row.steady_target, GROWING: row.growing_target, TMPFS: row.tmpfs_target,
                   CACHING: CACHING_TARGET}
        text, is_met = f"{targets[column]:g}", median(ratios) >= targets[column]
        if column == row.p99_column:
            text += " at Kafka's p99"
            is_met &= median(self.ratios(*pair(name, column), P99)) <= 1
        shares = self.disk_shares(name, column) if row.is_bulk or column == CACHING else []
        met = "met †" if self.pair_flaws(name, column) else "met"
        enough = RAW_DISK_TARGET if column == CACHING else BOUND_TARGET
        if not is_met and shares and median(shares) >= enough:
            return f"{text}: {met} at the disk's limit"
        return f"{text}: {met if is_met else '**missed**'}"

    def ratio(self, name: str, column: str) -> str:
        ratios = self.ratios(*pair(name, column))
        return middle(ratios) + (" †" if ratios and self.pair_flaws(name, column) else "")

    def setup(self) -> list[str]:
        lines = list(dict.fromkeys(self.runs[MATRIX]))
        if self.raw(RAW_WRITE):
            lines.append(f"The raw disk writes {middle(self.raw(RAW_WRITE))} MB/s, and a durable"
                         f" 4 KiB write takes {middle(self.raw(RAW_SYNC))} µs.")
        for nodes, title in ("1", "one node"), ("3", "three nodes"):
            seconds, rise, compiling = (middle(self.values(("warm-up", nodes, KAFKA), metric))
                                        for metric in (WARMED_FOR, LAST_RISE, COMPILING))
            if seconds:
                lines.append(f"Kafka on {title} was warmed for {seconds} s. The last two passes"
                             f" reached {rise} of the best earlier rate, with {compiling} % of the"
                             " cores in the JIT compilers.")
        return ["\n".join(f"- {line}" for line in lines)]

    def summary(self) -> list[str]:
        defaults = grid(
            "Default settings",
            "Corelog's rate as a multiple of Kafka's, in the median round. **Corelog acknowledges"
            " from disk, Kafka from the page cache.**",
            ["Workload", TITLES[STEADY], "Target", "Durable bound, MB/s", "Share of the bound",
             TITLES[GROWING], "Target", "Share of the bound", TITLES[TMPFS], "Target"],
            [[row.title, self.ratio(name, STEADY), self.verdict(name, STEADY),
              middle(self.values((name, STEADY, RAW_DISK), BOUND)),
              middle(self.disk_shares(name, STEADY)), self.ratio(name, GROWING),
              self.verdict(name, GROWING), middle(self.disk_shares(name, GROWING)),
              self.ratio(name, TMPFS), self.verdict(name, TMPFS)] for name, row in ROWS.items()])
        equal = grid(
            "Equal durability",
            "The same multiple in steady state, first with `flush.messages=1` in Kafka, then with"
            " `write.caching=true` in Corelog.",
            ["Workload", TITLES[DURABLE], TITLES[CACHING], "Target", "Share of the raw disk"],
            [[row.title, self.ratio(name, DURABLE), self.ratio(name, CACHING),
              self.verdict(name, CACHING), middle(self.disk_shares(name, CACHING))]
             for name, row in ROWS.items()])
        notes = []
        for name, row in ROWS.items():
            flaws = dict.fromkeys(flaw for column in TITLES if self.ratio(name, column)
                                  for flaw in self.pair_flaws(name, column))
            notes += [f"- † {row.title}. {'. '.join(flaws)}."] if flaws else []
        return [*defaults, *equal, "\n".join(notes)]

    def variants(self, title: str, note: str, pairs: dict[str, tuple[Cell, Cell]]) -> list[str]:
        return grid(title, note, ["Workload", "Rate", "p50", "p99", "CPU per request"], [
            [label, *(", ".join(map(figure, self.ratios(*cells, metric)))
                      for metric in (RATE, P50, P99, CPU))] for label, cells in pairs.items()])

    def details(self, title: str, note: str, column: str, metrics: dict[str, str]) -> list[str]:
        rows = []
        for name, row in ROWS.items():
            for system in CORELOG, BASELINE, KAFKA:
                cells = ["; ".join(map(figure, self.values((name, column, system), metric)))
                         for metric in metrics.values()]
                rows += [[row.title, system.title(), *cells]] if any(cells) else []
        return grid(title, note, ["Workload", "System", *metrics], rows)

    def markdown(self) -> str:
        parts = self.setup() + self.summary()
        parts += self.variants("Tuning profiles", "As multiples of the defaults in steady state.", {
            f"`{profile}`: {ROWS[name].title}": ((name, profile, CORELOG), (name, STEADY, CORELOG))
            for profile, name in PROFILES.items()})
        parts += self.variants("Against the baseline", "As multiples of the baseline.", {
            f"{row.title}: {column}": ((name, column, CORELOG), (name, column, BASELINE))
            for name, row in ROWS.items() for column in TITLES})
        note = ("Every round is listed. The brokers' CPU time and the device's writes and flushes"
                " are for one request.")
        for column, title in TITLES.items():
            parts += self.details(title, note if column == STEADY else "", column, COSTS)
        parts += self.details(
            "Checks of the steady state", "[The method](METHOD.md#checks) defines them.", STEADY,
            CHECKS)
        return "\n\n".join(filter(None, parts))

    def is_complete(self) -> bool:
        """Every cell was measured with the defaults, and the steady state at its full length."""
        return (self.has_defaults
                and all(self.ratios(*pair(name, column)) for name in ROWS for column in TITLES)
                and all(self.values((name, one, CORELOG), RATE) for one, name in PROFILES.items())
                and all(round(seconds) >= COLUMNS[STEADY][1] for name in ROWS
                        for cell in pair(name, STEADY)
                        for seconds in self.values(cell, MEASURED_FOR)))

    def bars(self) -> Bars:
        # The other columns show only the rows that lose.
        titles = CHARTED | {one: f"{TITLES[one]}, where Kafka leads" for one in (GROWING, TMPFS)}
        groups = [
            (title, [(row.title + (" †" if self.pair_flaws(name, column) else ""), ratios)
                     for name, row in ROWS.items() if (ratios := self.ratios(*pair(name, column)))
                     and (column in CHARTED or median(ratios) < 1)])
            for column, title in titles.items()]
        return [group for group in groups if group[1]]
