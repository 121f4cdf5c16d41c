"""Writes the tables of bench/RESULTS.md, the charts and the data file. The page's prose stays."""

import json
import subprocess
from pathlib import Path
from statistics import median, mode

from .matrix import (
    CORELOG,
    IS_WARM,
    KAFKA,
    MAX_LAG_S,
    RAW_SYNC,
    RAW_WRITE,
    ROWS,
    STEADY,
)
from .page import LINES, TABLES, Line, Table
from .parts import P99, PIPELINE, PRODUCTION, RATES
from .render import figure, grid, spread
from .rounds import Cell, Conditions, Rounds
from .scenarios import LAG, RESETS, STEAL, TRIMMED

DATA = "rounds.jsonl"
MOST_WORDS = 1500
# Offered rates, each with a time in microseconds.
Curve = list[tuple[float, float]]


def flaws(rounds: Rounds, line: Line) -> list[str]:
    """The checks that a round of the line has failed."""
    warm_up = f"warm-up/{ROWS[line.load].nodes if line.load in ROWS else line.part}"
    found = []
    for cell in line.cells:
        scenario, system = cell
        is_warm = rounds.values((warm_up, system), IS_WARM) + rounds.values(cell, IS_WARM)
        is_retained = scenario.endswith(STEADY) or scenario.startswith("retained")
        checks = {
            "consumer fell behind": max(rounds.values(cell, LAG), default=0) > MAX_LAG_S
                or any(rounds.values(cell, RESETS)),
            "retention did not delete in every partition":
                is_retained and min(rounds.values(cell, TRIMMED), default=1) < 1,
            "warm-up ended at its time limit": not all(is_warm)}
        owner = system.title() if system in (CORELOG, KAFKA) else "The JVM"
        found += [f"{owner}'s {flaw}." for flaw, has_failed in checks.items() if has_failed]
    return found


def title(rounds: Rounds, line: Line) -> str:
    return line.title + (" †" if flaws(rounds, line) else "")


def cells(rounds: Rounds, line: Line) -> list[str]:
    """A ratio is bold if Corelog is behind."""
    ratios = line.ratios(rounds)
    is_behind = ratios and (median(ratios) < 1 if line.is_rate else median(ratios) > 1)
    ratio = spread(ratios, 2)
    return [title(rounds, line), spread(rounds.values(line.own, line.metric)),
            spread(rounds.values(line.other, line.metric)) if line.other else "",
            f"**{ratio}**" if is_behind else ratio]


def build(rounds: Rounds, line: Line) -> str:
    """Empty if the line has not been measured."""
    known = rounds.origins[line.own[0]] if rounds.values(line.own, line.metric) else {}
    return known.get("build", "").removeprefix("corelog ")


def markdown(rounds: Rounds, table: Table) -> str:
    """A row names its build if that is not the table's."""
    lines = [line for line in table.lines if build(rounds, line)]
    if not lines:
        return "Not measured."
    usual, rows = mode(build(rounds, line) for line in lines), []
    for line in lines:
        name, *figures = cells(rounds, line)
        own = build(rounds, line)
        rows.append([name if own == usual else f"{name}; build {own}", *figures])
    notes = dict.fromkeys(flaw for line in lines for flaw in flaws(rounds, line))
    footnote = f" † {' '.join(notes)}" if notes else ""
    return f"{grid(table.head, rows)}\n\nBuild {usual}.{footnote}"


def setup(rounds: Rounds, known: Conditions, measured: list[Cell]) -> str:
    """The conditions of one run."""
    own = ", ".join(filter(None, (known.get("build"), known.get("built as"))))
    flags = f"`{known['flags']}`" if known.get("flags") else ""
    congestion = known.get("congestion control", "not recorded")
    lines = ["; ".join(filter(None, (own and f"**{own}**", known.get("rival"), flags))),
             known.get("machine", ""), f"TCP congestion control: {congestion}"]
    if disks := [one for one in rounds.readings(measured) if RAW_WRITE in one]:
        write, sync = ([one[metric][0] for one in disks] for metric in (RAW_WRITE, RAW_SYNC))
        lines.append(f"The disk writes {spread(write)} MB/s, and a durable 4 KiB write takes"
                     f" {spread(sync)} µs")
    shown = rounds.readings({cell for line in LINES for cell in line.cells} & set(measured))
    if steal := [median(one[STEAL]) for one in shown if STEAL in one]:
        lines.append(f"Steal was {figure(median(steal), 2)} % in the median round, and at most"
                     f" {figure(max(steal), 2)} %")
    return "- " + "\n  ".join(f"{line}." for line in lines)


def blocks(rounds: Rounds) -> dict[str, str]:
    return {"setup": "\n".join(setup(rounds, *run) for run in reversed(rounds.runs()))} | {
        name: markdown(rounds, table) for name, table in TABLES.items()}


def bars(rounds: Rounds) -> list[tuple[str, list[tuple[str, list[float]]]]]:
    """A heading names the builds of its rows."""
    groups = []
    for table in TABLES.values():
        lines = [line for line in table.lines
                 if line.is_rate and line.other and line.other[1] == KAFKA
                 and min(line.ratios(rounds), default=0)]
        if table.charted and lines:
            builds = ", ".join(dict.fromkeys(build(rounds, line).split()[0] for line in lines))
            groups.append((f"{table.charted} ({builds})",
                           [(title(rounds, line), line.ratios(rounds)) for line in lines]))
    return groups


def curves(rounds: Rounds) -> list[tuple[str, Curve, list[Curve]]]:
    """Each system's rounds, and their median at the rates that every round has offered."""
    found = []
    for system in CORELOG, KAFKA:
        times = [{rate: 1000 * ms for rate, ms in zip(one[RATES], one[P99], strict=True)}
                 for one in rounds.readings([(f"{PIPELINE}/{PRODUCTION}", system)])]
        if times:
            middle = [(rate, median(one[rate] for one in times)) for rate in times[0]
                      if all(rate in one for one in times)]
            found.append((system.title(), middle, [list(one.items()) for one in times]))
    return found


def filled(text: str, rounds: Rounds) -> str:
    """Each block replaces the text between `<!--NAME-->` and `<!--/NAME-->`."""
    for name, block in blocks(rounds).items():
        begin, end = f"<!--{name}-->", f"<!--/{name}-->"
        before, _, rest = text.partition(begin)
        _, found, after = rest.partition(end)
        assert found, f"the page needs the lines {begin} and {end}"
        text = f"{before}{begin}\n\n{block}\n\n{end}{after}"
    return text


def publish(bench: Path, measured: Rounds, page: Path) -> None:
    """The page keeps its rounds of the scenarios that were not measured again."""
    rounds = Rounds(page.with_name(DATA))
    rounds.take(measured)
    text = filled(page.read_text(), rounds)
    for flag, data, name in (("--ratios", bars(rounds), "ratios.svg"),
                             ("--curves", curves(rounds), "production.svg")):
        chart = page.with_name(name)
        if data:
            subprocess.run([bench, "chart", flag, "/dev/stdin", "--out", chart],
                           input=json.dumps(data), text=True, check=True)
        else:
            chart.unlink(missing_ok=True)
    page.with_name(DATA).write_text(rounds.text())
    page.write_text(text)
    words = len(text.split())
    assert words <= MOST_WORDS, f"{page} is written, but has {words} words, over {MOST_WORDS}"
