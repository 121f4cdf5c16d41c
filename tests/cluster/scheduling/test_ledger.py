"""Scheduled records and jobs with a back-off, through each fault."""

import functools
import random

import pytest

from .. import install
from ..launch import ARRANGEMENTS
from ..plans import Plan, staged
from . import faults
from .clocks import ClockedCluster
from .stage import SCHEDULE_SETTINGS, ScheduleStage

NEEDS = [functools.partial(install, "go")]
ARGUMENTS = {**ARRANGEMENTS["combined"], "make": ClockedCluster, "is_loaded": False,
             "settings": SCHEDULE_SETTINGS}
# The cut is last: it needs root, and excuses stale deliveries until the next fault.
# Two schedulers meet only in the soak: on a busy machine the node ends the stopped one too soon.
SHORT_ROUND = (("ahead", 2), ("far-behind", 3), ("kill-scheduler", 2), ("kill", 1),
               ("partition", 3))


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Each of the `--rounds` has a new cluster, and another order."""
    if metafunc.function is not test_fault:
        return
    rounds, seed = (metafunc.config.getoption(name) for name in ("rounds", "seed"))
    cases = []
    for number in range(1, rounds + 1):
        plan = Plan(f"schedule-{number}", ARGUMENTS, ScheduleStage, NEEDS)
        # pytest runs tests with an equal parameter together, so each case is unique.
        cases += [
            pytest.param(plan, (plan, fault, broker), id=f"{plan.name}-{fault}-{broker}",
                         marks=plan.marks())
            for fault, broker in random.Random(f"{seed} {number}").sample(
                faults.ALL, len(faults.ALL))]
    metafunc.parametrize(["stage", "case"], cases, indirect=["stage"], scope="module")


@staged("schedule", quick=True, kind=ScheduleStage, needs=NEEDS, **ARGUMENTS)
def test_short_round(stage: ScheduleStage) -> None:
    for fault, broker in SHORT_ROUND:
        faults.inflict(stage, fault, broker)


def test_fault(stage: ScheduleStage, case: tuple[Plan, str, int]) -> None:
    faults.inflict(stage, *case[1:])
