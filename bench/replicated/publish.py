"""Writes parts of the report into bench/RESULTS.md and the README's chart, and keeps the others."""

import json
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from statistics import median

from .common import ROOT
from .goals import FIRST_HOUR, MATRIX, PRODUCTION
from .render import Saved
from .sections import CURVES, FirstHourSection, ProductionSection, Section

PAGE = ROOT / "bench/RESULTS.md"
# The chart's bars by part, each with its least, median and greatest ratio.
BARS = ROOT / "bench/ratios.json"


def parts_of(saved: Saved) -> dict[str, Saved | Section]:
    parts: dict[str, Saved | Section] = {
        MATRIX: saved, FIRST_HOUR: FirstHourSection(saved), PRODUCTION: ProductionSection(saved)}
    return {name: part for name, part in parts.items() if name in saved.runs}


def draw(bench: Path, flag: str, data: object, name: str) -> None:
    subprocess.run([bench, "chart", flag, "/dev/stdin", "--out", PAGE.with_name(name)],
                   input=json.dumps(data), text=True, check=True)


def publish(bench: Path, parts: Mapping[str, Saved | Section]) -> None:
    page, bars = PAGE.read_text(), json.loads(BARS.read_text())
    for name, part in parts.items():
        command = "scripts/compare --report" + ("" if name == MATRIX else f" {name}")
        begin, end = f"<!-- BEGIN {command} -->", f"<!-- END {command} -->"
        before, _, rest = page.partition(begin)
        _, found, after = rest.partition(end)
        if not found:
            sys.exit(f"{PAGE} needs the lines {begin} and {end}")
        page = f"{before}{begin}\n\n{part.markdown()}\n\n{end}{after}"
        bars[name] = [
            (heading, [(title, [round(of(ratios), 4) for of in (min, median, max)])
                       for title, ratios in rows]) for heading, rows in part.bars()]
        if isinstance(part, ProductionSection) and (curves := part.curves()):
            draw(bench, "--curves", curves, CURVES)
    draw(bench, "--ratios", [group for groups in bars.values() for group in groups], "ratios.svg")
    BARS.write_text(f"{json.dumps(bars, ensure_ascii=False)}\n")
    PAGE.write_text(page)
