"""Figures and Markdown tables of the report's rounds."""

from collections.abc import Sequence
from statistics import median

from .matrix import BASELINE, CORELOG, KAFKA, RAW_DISK
from .parts import LIMIT, OTHER
from .rounds import Rounds
from .scenarios import Readings
from .table import number

SYSTEMS = (CORELOG, BASELINE, KAFKA, OTHER, LIMIT, RAW_DISK)
BRIEF_METRICS = 6


def figure(value: float, digits: int = 3) -> str:
    """Without an exponent."""
    return number(float(f"{round(value, 3):.{digits}g}"))


def spread(values: Sequence[float], digits: int = 3) -> str:
    """The median, and the range of several values."""
    if not values:
        return ""
    least, middle, most = (figure(of(values), digits) for of in (min, median, max))
    return f"{middle} ({least}–{most})" if len(values) > 1 else middle


def brief(readings: Readings) -> str:
    return "; ".join(f"{metric} {figure(values[0])}" for metric, values in
                     list(readings.items())[:BRIEF_METRICS] if len(values) == 1)


def grid(head: Sequence[str], rows: list[list[str]]) -> str:
    """Without empty rows and columns."""
    rows = [row for row in rows if any(row[1:])]
    columns = [column for column in zip(head, *rows, strict=True) if any(column[1:])]
    lines = [f"|{'|'.join(line)}|" for line in zip(*columns, strict=True)]
    lines.insert(1, "|---" * len(columns) + "|")
    return "\n".join(lines) if rows else ""


def details(rounds: Rounds) -> str:
    """A table for each scenario, with all its metrics."""
    tables = []
    for scenario in dict.fromkeys(scenario for scenario, _ in rounds.results):
        own, *others = cells = [(scenario, system) for system in SYSTEMS]
        metrics = dict.fromkeys(metric for one in rounds.readings(cells) for metric in one)
        tables.append(grid(
            [scenario, *SYSTEMS, *(f"÷ {system}" for system in SYSTEMS[1:])],
            [[metric, *(spread(rounds.values(cell, metric)) for cell in cells),
              *(spread(rounds.ratios(own, other, metric)) for other in others)]
             for metric in metrics]))
    return "\n\n".join(tables)
