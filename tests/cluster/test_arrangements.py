"""A few faults and scenarios on four clusters. The soak has each in each arrangement."""

import pytest

from .faults import inflict
from .launch import OWN
from .plans import staged
from .scenarios import shared
from .stage import Stage

CORELOG = staged("quick", "corelog", quick=True)
SECURED = staged("quick", "combined", quick=True, security="SSL")
# One JVM stands for `java-leads` and `java-under-corelog`: it leads and follows, while
# Corelog's brokers coordinate its transactions, and Corelog's controllers govern it.
MIXED = staged("quick-mixed", quick=True, kinds=("java", "corelog", "corelog"),
               controller_kind=OWN, controllers=3)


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


@SECURED
@pytest.mark.unchecked
def test_swap_certificates(stage: Stage) -> None:
    shared.swap_certificates(stage)


@SECURED
@pytest.mark.parametrize("fault, target",
                         [("kill", "controller"), ("mute", "controller"), ("wipe", "standby")])
def test_fault_of_a_voter(stage: Stage, fault: str, target: str) -> None:
    inflict(fault, target, stage)


@MIXED
@pytest.mark.parametrize("fault, target",
                         [("kill", "leader"), ("stop", "coordinator"), ("kill", "controller")])
def test_fault_beside_java(stage: Stage, fault: str, target: str) -> None:
    inflict(fault, target, stage)
