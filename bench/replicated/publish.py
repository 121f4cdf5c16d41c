"""Writes the tables of bench/RESULTS.md, the charts and the data file. The page's prose stays."""

import json
import subprocess
from pathlib import Path
from statistics import median

from .matrix import (
    CORELOG,
    IS_WARM,
    KAFKA,
    MAX_LAG_S,
    RAW_DISK,
    RAW_SYNC,
    RAW_WRITE,
    ROWS,
    STEADY,
)
from .page import LINES, TABLES, Line, Table
from .parts import P99, PIPELINE, PRODUCTION, RATES
from .render import figure, grid, spread
from .rounds import Rounds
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
        checks = {
            "consumer fell behind": max(rounds.values(cell, LAG), default=0) > MAX_LAG_S
                or any(rounds.values(cell, RESETS)),
            "retention did not delete in every partition":
                scenario.endswith(STEADY) and min(rounds.values(cell, TRIMMED), default=1) < 1,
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


def markdown(rounds: Rounds, table: Table) -> str:
    notes = dict.fromkeys(flaw for line in table.lines for flaw in flaws(rounds, line))
    text = grid(table.head, [cells(rounds, line) for line in table.lines]) or "Not measured."
    return f"{text}\n\n† {' '.join(notes)}" if notes else text


def setup(rounds: Rounds) -> str:
    known = rounds.conditions
    builds = "; ".join(known[name] for name in ("build", "rival") if name in known)
    lines = [builds + (f"; `{known['flags']}`" if known.get("flags") else ""),
             known.get("machine", "")]
    write, sync = (rounds.values((RAW_DISK, RAW_DISK), one) for one in (RAW_WRITE, RAW_SYNC))
    if write:
        lines.append(f"The disk writes {spread(write)} MB/s, and a durable 4 KiB write takes"
                     f" {spread(sync)} µs")
    shown = rounds.readings(dict.fromkeys(cell for line in LINES for cell in line.cells))
    if steal := [median(one[STEAL]) for one in shown if STEAL in one]:
        lines.append(f"The host took {figure(median(steal), 2)} % of the CPU time in the median"
                     f" round (steal), and at most {figure(max(steal), 2)} %")
    return "\n".join(f"- {line}." for line in lines)


def blocks(rounds: Rounds) -> dict[str, str]:
    return {"setup": setup(rounds)} | {
        name: markdown(rounds, table) for name, table in TABLES.items()}


def bars(rounds: Rounds) -> list[tuple[str, list[tuple[str, list[float]]]]]:
    groups = [(table.charted, [(title(rounds, line), ratios) for line in table.lines
                               if line.is_rate and min(ratios := line.ratios(rounds), default=0)])
              for table in TABLES.values() if table.charted]
    return [group for group in groups if group[1]]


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


def publish(bench: Path, rounds: Rounds, page: Path) -> None:
    """Each block replaces the text between `<!--NAME-->` and `<!--/NAME-->`."""
    text = page.read_text()
    for name, block in blocks(rounds).items():
        begin, end = f"<!--{name}-->", f"<!--/{name}-->"
        before, _, rest = text.partition(begin)
        _, found, after = rest.partition(end)
        assert found, f"{page} needs the lines {begin} and {end}"
        text = f"{before}{begin}\n\n{block}\n\n{end}{after}"
    for flag, data, name in (("--ratios", bars(rounds), "ratios.svg"),
                             ("--curves", curves(rounds), "production.svg")):
        chart = page.with_name(name)
        if data:
            subprocess.run([bench, "chart", flag, "/dev/stdin", "--out", chart],
                           input=json.dumps(data), text=True, check=True)
        else:
            # The earlier chart is of another build.
            chart.unlink(missing_ok=True)
    page.with_name(DATA).write_text(rounds.text())
    page.write_text(text)
    words = len(text.split())
    assert words <= MOST_WORDS, f"{page} is written, but has {words} words, over {MOST_WORDS}"
