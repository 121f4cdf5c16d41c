"""A few faults and scenarios of each arrangement. The soak has all of them."""

import pytest

from .faults import inflict
from .plans import staged
from .scenarios import shared
from .stage import Stage

CORELOG = staged("quick", "corelog", quick=True)
SECURED = staged("quick", "combined", quick=True, security="SSL")


@staged("quick", "corelog", "corelog-leads", quick=True)
def test_kill_leader(stage: Stage) -> None:
    inflict("kill", "leader", stage)


@CORELOG
def test_partition_leader(stage: Stage) -> None:
    inflict("partition", "leader", stage)


@CORELOG
def test_rack_fetch(stage: Stage) -> None:
    shared.rack_fetch(stage)


@CORELOG
def test_leader_hints_takeover_and_quota(stage: Stage) -> None:
    """They share one check of the cluster."""
    shared.leader_hints(stage)
    shared.pipelined_takeover(stage)
    shared.quota(stage)


@CORELOG
def test_rolling_restart(stage: Stage) -> None:
    shared.rolling_restart(stage)


@staged("quick", "java-leads", quick=True)
def test_stop_coordinator(stage: Stage) -> None:
    inflict("stop", "coordinator", stage)


@SECURED
@pytest.mark.unchecked
def test_swap_certificates(stage: Stage) -> None:
    shared.swap_certificates(stage)


@SECURED
@pytest.mark.parametrize("fault, target",
                         [("kill", "controller"), ("mute", "controller"), ("wipe", "standby")])
def test_fault_of_a_voter(stage: Stage, fault: str, target: str) -> None:
    inflict(fault, target, stage)


@staged("quick", "java-under-corelog", quick=True)
def test_kill_controller(stage: Stage) -> None:
    inflict("kill", "controller", stage)
