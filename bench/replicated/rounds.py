"""The report's data files. A line of JSON has one round, or the conditions of those below."""

import json
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path

from .scenarios import Readings

# A scenario, such as `bulk/steady`, and a system.
Cell = tuple[str, str]
Conditions = dict[str, str]
CONDITIONS = "conditions"


def line_of(cell: Cell, number: int, readings: Readings) -> str:
    short = {metric: [float(f"{value:.5g}") for value in values]
             for metric, values in readings.items()}
    fields = {metric: values[0] if len(values) == 1 else values for metric, values in short.items()}
    return text_of({"scenario": cell[0], "system": cell[1], "round": number} | fields)


def text_of(fields: Mapping[str, object]) -> str:
    return f"{json.dumps(fields, ensure_ascii=False)}\n"


class Rounds:
    """A scenario's rounds have the same conditions. A repeated round replaces the earlier one."""

    def __init__(self, path: Path) -> None:
        self.path = path
        # The latest, and those of each scenario.
        self.conditions: Conditions = {}
        self.origins: dict[str, Conditions] = {}
        self.results: dict[Cell, dict[int, Readings]] = {}
        for number, text in enumerate(path.read_bytes().splitlines() if path.exists() else [], 1):
            try:
                self.read(text)
            except (AttributeError, KeyError, TypeError, ValueError) as error:
                sys.exit(f"{path}:{number}: not a result of scripts/compare --report: {error}")

    def read(self, text: str | bytes) -> None:
        fields = json.loads(text)
        if CONDITIONS in fields:
            if self.conflict(fields[CONDITIONS]):
                self.conditions = {}
            self.conditions |= fields[CONDITIONS]
            return
        cell, number = (fields.pop("scenario"), fields.pop("system")), int(fields.pop("round"))
        self.origins[cell[0]] = self.conditions
        self.results.setdefault(cell, {})[number] = {
            metric: list(map(float, value if isinstance(value, list) else [value]))
            for metric, value in fields.items()}

    def conflict(self, conditions: Mapping[str, str]) -> str:
        """The first name that has another value in the latest conditions."""
        return next((name for name, value in conditions.items()
                     if self.conditions.get(name, value) != value), "")

    def append(self, text: str) -> None:
        self.read(text)
        with self.path.open("a") as file:
            file.write(text)

    def begin(self, conditions: Mapping[str, str]) -> None:
        """Exits if the file has other conditions."""
        if name := self.conflict(conditions):
            sys.exit(f"{self.path} has rounds with the {name} {self.conditions[name]!r},"
                     f" which do not mix with {conditions[name]!r}")
        if not conditions.items() <= self.conditions.items():
            self.append(text_of({CONDITIONS: conditions}))

    def add(self, cell: Cell, number: int, readings: Readings) -> None:
        self.append(line_of(cell, number, readings))

    def take(self, newer: "Rounds") -> None:
        """Their scenarios replace these, with the rounds of all systems."""
        kept = {cell: one for cell, one in self.results.items() if cell[0] not in newer.origins}
        self.results = kept | newer.results
        self.origins |= newer.origins

    def runs(self) -> list[tuple[Conditions, list[Cell]]]:
        """The cells of each set of conditions."""
        found: dict[str, tuple[Conditions, list[Cell]]] = {}
        for cell in self.results:
            conditions = self.origins[cell[0]]
            found.setdefault(text_of(conditions), (conditions, []))[1].append(cell)
        return list(found.values())

    def text(self) -> str:
        """The file without the rounds that were replaced."""
        return "".join(
            text_of({CONDITIONS: conditions}) + "".join(
                line_of(cell, number, readings) for cell in cells
                for number, readings in sorted(self.results[cell].items()))
            for conditions, cells in self.runs())

    def by_round(self, cell: Cell, metric: str) -> dict[int, float]:
        """Without the metrics that have a value for each offered rate."""
        return {number: readings[metric][0]
                for number, readings in self.results.get(cell, {}).items()
                if len(readings.get(metric, [])) == 1}

    def values(self, cell: Cell, metric: str) -> list[float]:
        return list(self.by_round(cell, metric).values())

    def ratios(self, own: Cell, other: Cell, metric: str) -> list[float]:
        if self.origins.get(own[0]) != self.origins.get(other[0]):
            return []
        others = self.by_round(other, metric)
        return [value / others[number] for number, value in self.by_round(own, metric).items()
                if others.get(number)]

    def readings(self, cells: Iterable[Cell]) -> list[Readings]:
        return [one for cell in cells for one in self.results.get(cell, {}).values()]
