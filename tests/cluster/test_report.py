"""The page of benchmark results says what its data file does, and which build measured it."""

from pathlib import Path

import pytest

from bench.replicated.common import ROOT
from bench.replicated.page import TABLES
from bench.replicated.publish import DATA, filled, markdown
from bench.replicated.rounds import Rounds
from bench.replicated.scenarios import LONGEST_WAIT

PAGE = ROOT / "bench/RESULTS.md"


def measured(path: Path, build: str, waits: dict[tuple[str, str], list[float]]) -> Rounds:
    rounds = Rounds(path)
    rounds.begin({"build": f"corelog {build}"})
    for (fault, system), values in waits.items():
        for number, value in enumerate(values, 1):
            rounds.add((f"{fault}/failover", system), number, {LONGEST_WAIT: [value]})
    return rounds


def test_the_page_has_the_figures_of_its_rounds() -> None:
    assert filled(PAGE.read_text(), Rounds(PAGE.with_name(DATA))) == PAGE.read_text()


def test_a_newer_run_replaces_whole_scenarios_and_rows_name_their_build(tmp_path: Path) -> None:
    rounds = measured(tmp_path / "old", "1", {
        ("kill", "corelog"): [1], ("kill", "kafka"): [2], ("kill-quorum", "corelog"): [3],
        ("pause", "corelog"): [4, 5], ("pause", "kafka"): [6, 7]})
    rounds.take(measured(tmp_path / "new", "2", {("pause", "corelog"): [8]}))
    (tmp_path / "both").write_text(rounds.text())
    assert markdown(Rounds(tmp_path / "both"), TABLES["recovery"]).splitlines()[2:] == [
        "|kill -9 of a leader, impatient producer, ms|1|2|0.5|",
        "|kill -9 of a leader that leads the quorum, impatient producer, ms|3|||",
        "|Paused leader, impatient producer, ms; build 2|8|||",
        "", "Build 1."]


def test_a_run_adds_nothing_to_the_rounds_of_another_build(tmp_path: Path) -> None:
    measured(tmp_path / "rounds", "1", {})
    with pytest.raises(SystemExit, match="do not mix"):
        measured(tmp_path / "rounds", "2", {})
