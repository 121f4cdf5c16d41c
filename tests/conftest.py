"""The options and fixtures that all Python suites share."""

import os
import signal
from pathlib import Path

import pytest

from tests.clients.python.protocol import Unsupported
from tests.clients.suite import report

TARGET = Path(__file__).resolve().parent.parent / "target"


def pytest_addoption(parser):
    parser.addoption("--corelog", metavar="BINARY", default=TARGET / "debug/corelog",
                     help="the broker to test")
    parser.addoption("--timings", action="store_true",
                     help="also fail on latency and on a single stall; needs an idle machine")


def pytest_configure(config):
    report.checks_timings = config.getoption("timings")
    # Brokers need a real disk, and /tmp may be memory. `--basetemp` chooses another one.
    TARGET.mkdir(exist_ok=True)
    os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", str(TARGET))
    # An interrupted run stops its servers.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call():
    """Skips a test that a client or this machine cannot run."""
    try:
        return (yield)
    except Unsupported as why:
        pytest.skip(str(why))


pytest_runtest_setup = pytest_runtest_call


@pytest.fixture(scope="session")
def binary(pytestconfig):
    """The `corelog` under test."""
    return Path(pytestconfig.getoption("corelog")).resolve()
