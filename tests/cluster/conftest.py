"""Gives each test the stage of its plan, and checks the cluster after the test."""

import contextlib
from collections.abc import Iterator

import pytest

from . import upgrading
from .machine import private_namespaces
from .nodes import USUAL_KAFKA
from .plans import Plan
from .single import install_kafka
from .stage import Options, Stage

STAGE = pytest.StashKey[Stage]()


@pytest.fixture(scope="module")
def stage(request, pytestconfig, tmp_path_factory, binary) -> Iterator[Stage]:
    plan: Plan = request.param
    install_kafka(USUAL_KAFKA)
    for install in plan.needs:
        install()
    options = Options(
        binary=upgrading.built(plan.release) if plan.release else binary,
        directory=tmp_path_factory.mktemp(plan.name),
        seed=pytestconfig.getoption("seed"),
        is_long=pytestconfig.getoption("long"),
        keeps_files=pytestconfig.getini("tmp_path_retention_policy") == "all")
    with (private_namespaces(),
          contextlib.closing(plan.kind(options, plan.name, **plan.arguments)) as stage):
        yield stage


def plan_of(item: pytest.Item | None) -> object:
    callspec = getattr(item, "callspec", None)
    return callspec and callspec.params.get("stage")


@pytest.hookimpl(wrapper=True)
def pytest_pyfunc_call(pyfuncitem):
    if not plan_of(pyfuncitem):
        return (yield)
    stage = pyfuncitem.stash[STAGE] = pyfuncitem.funcargs["stage"]
    with stage.testing(pyfuncitem.name, is_checked=not pyfuncitem.get_closest_marker("unchecked")):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item, nextitem):
    """The final checks follow a plan's last test. In the fixture, they would fail the next test."""
    stage = item.stash.get(STAGE, None)
    try:
        if stage and stage.running and not item.session.shouldstop:
            if plan_of(nextitem) != plan_of(item):
                with stage.explaining("the final checks"):
                    stage.finish()
    finally:
        yield
