"""The report's data file: JSON lines with the conditions, and then with one round each."""

import json
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path

from .scenarios import Readings

# A scenario, such as `bulk/steady`, and a system.
Cell = tuple[str, str]
CONDITIONS = "conditions"


def line_of(cell: Cell, number: int, readings: Readings) -> str:
    short = {metric: [float(f"{value:.5g}") for value in values]
             for metric, values in readings.items()}
    fields = {metric: values[0] if len(values) == 1 else values for metric, values in short.items()}
    return text_of({"scenario": cell[0], "system": cell[1], "round": number} | fields)


def text_of(fields: Mapping[str, object]) -> str:
    return f"{json.dumps(fields, ensure_ascii=False)}\n"


class Rounds:
    """All rounds of a file have the same conditions. A repeated round replaces the earlier one."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.conditions: dict[str, str] = {}
        self.results: dict[Cell, dict[int, Readings]] = {}
        for number, text in enumerate(path.read_bytes().splitlines() if path.exists() else [], 1):
            try:
                self.read(text)
            except (AttributeError, KeyError, TypeError, ValueError) as error:
                sys.exit(f"{path}:{number}: not a result of scripts/compare --report: {error}")

    def read(self, text: str | bytes) -> None:
        fields = json.loads(text)
        if CONDITIONS in fields:
            for name, value in fields[CONDITIONS].items():
                if self.conditions.setdefault(name, value) != value:
                    sys.exit(f"{self.path} has rounds with the {name} {self.conditions[name]!r},"
                             f" which do not mix with {value!r}")
            return
        cell, number = (fields.pop("scenario"), fields.pop("system")), int(fields.pop("round"))
        self.results.setdefault(cell, {})[number] = {
            metric: list(map(float, value if isinstance(value, list) else [value]))
            for metric, value in fields.items()}

    def append(self, text: str) -> None:
        self.read(text)
        with self.path.open("a") as file:
            file.write(text)

    def begin(self, conditions: Mapping[str, str]) -> None:
        """Exits if the file has other conditions."""
        if not conditions.items() <= self.conditions.items():
            self.append(text_of({CONDITIONS: conditions}))

    def add(self, cell: Cell, number: int, readings: Readings) -> None:
        self.append(line_of(cell, number, readings))

    def text(self) -> str:
        """The file without the rounds that were replaced."""
        return text_of({CONDITIONS: self.conditions}) + "".join(
            line_of(cell, number, readings) for cell, rounds in self.results.items()
            for number, readings in sorted(rounds.items()))

    def by_round(self, cell: Cell, metric: str) -> dict[int, float]:
        """Without the metrics that have a value for each offered rate."""
        return {number: readings[metric][0]
                for number, readings in self.results.get(cell, {}).items()
                if len(readings.get(metric, [])) == 1}

    def values(self, cell: Cell, metric: str) -> list[float]:
        return list(self.by_round(cell, metric).values())

    def ratios(self, own: Cell, other: Cell, metric: str) -> list[float]:
        others = self.by_round(other, metric)
        return [value / others[number] for number, value in self.by_round(own, metric).items()
                if others.get(number)]

    def readings(self, cells: Iterable[Cell]) -> list[Readings]:
        return [one for cell in cells for one in self.results.get(cell, {}).values()]
