"""Each fault of each node in each arrangement, under the workload."""

import itertools
import random

import pytest

from . import faults
from .launch import APACHE, ARRANGEMENTS
from .plans import Plan
from .scenarios.shared import swap_certificates
from .stage import SETTINGS, Stage

# Every node syncs and replays each NoOp record, which Kafka writes twice a second.
FEW_NO_OPS = {"metadata.max.idle.interval.ms": 10_000}
# A Java broker finds a new controller after three of these timeouts. The tests' session is 4/9 of
# Kafka's default, and so is this value.
JAVA_DISCOVERY = {"controller.quorum.request.timeout.ms": 900}


def plan(number: int, arrangement: str, is_secure: bool) -> Plan:
    is_apache = ARRANGEMENTS[arrangement].get("controller_kind", APACHE) == APACHE
    return Plan(f"{'secured' if is_secure else 'round'}-{number}-{arrangement}", {
        "controllers": 3, **ARRANGEMENTS[arrangement],
        "settings": SETTINGS | (JAVA_DISCOVERY if arrangement == "java-under-corelog" else {}),
        "controller_settings": FEW_NO_OPS if is_apache else {},
        "security": "SSL" if is_secure else None})


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Each of the `--rounds` has new clusters, and another order."""
    rounds, seed = (metafunc.config.getoption(name) for name in ("rounds", "seed"))
    cases = []
    for number, name in itertools.product(range(1, rounds + 1), ARRANGEMENTS):
        one = plan(number, name, is_secure=metafunc.function is not test_fault)
        if metafunc.function is test_secured_new_certificates:
            cases.append(pytest.param(one, id=one.name, marks=one.marks()))
            continue
        pairs = faults.applicable(name)
        # pytest runs tests with an equal parameter together, so each case is unique.
        cases += [pytest.param(one, (one, *pair), id="-".join((one.name, *pair)), marks=one.marks())
                  for pair in random.Random(f"{seed} {number} {name}").sample(pairs, len(pairs))]
    metafunc.parametrize([name for name in ("stage", "case") if name in metafunc.fixturenames],
                         cases, indirect=["stage"], scope="module")


def test_fault(stage: Stage, case: tuple[Plan, str, str]) -> None:
    faults.inflict(*case[1:], stage)


def test_secured_new_certificates(stage: Stage) -> None:
    swap_certificates(stage)


def test_secured_fault(stage: Stage, case: tuple[Plan, str, str]) -> None:
    """With mutual TLS and ACLs, after the nodes have got new certificates."""
    faults.inflict(*case[1:], stage)
