"""The options and fixtures that all Python suites share."""

import gc
import os
import signal
import uuid
from pathlib import Path

import pytest

from tests.clients.python.protocol import Unsupported
from tests.clients.suite import report
from tests.cluster.logs import last_lines
from tests.cluster.nodes import LAUNCHED

TARGET = Path(__file__).resolve().parent.parent / "target"


def pytest_addoption(parser):
    parser.addoption("--corelog", metavar="BINARY", default=TARGET / "debug/corelog",
                     help="the broker to test")
    parser.addoption("--timings", action="store_true",
                     help="also fail on latency and on a single stall; needs an idle machine")
    parser.addoption("--reference", action="store_true",
                     help="run the client suites against Apache Kafka")
    parser.addoption("--record", action="store_true",
                     help="renew Kafka's recorded answers in tests/clients/differential")
    parser.addoption("--bootstrap", metavar="HOST:PORT",
                     help="run tests/clients/suite against the broker that listens there")
    parser.addoption("--log-dir", metavar="DIR", help="where that broker keeps its segments")
    console = parser.getgroup("console", "the console in a browser; see tests/console/README.md")
    console.addoption("--web", metavar="DIR", type=os.path.abspath,
                      help="serve the page from DIR, not from the binary")
    console.addoption("--screenshots", metavar="DIR", type=os.path.abspath, help="save pictures")
    console.addoption("--traffic", metavar="SECONDS", type=int, default=30,
                      help="before the shop's pictures")
    cluster = parser.getgroup("cluster", "clusters under faults; see tests/cluster/README.md")
    # All workers must collect the same tests, so they share the default.
    run_id = os.environ.get("PYTEST_XDIST_TESTRUNUID", uuid.uuid4().hex)
    cluster.addoption("--seed", type=int, default=int(run_id[:8], 16),
                      help="repeat the order and the variants of the faults")
    cluster.addoption("--rounds", type=int, default=1, help="of faults, and of power cuts")
    cluster.addoption("--long", action="store_true",
                      help="pauses of 20 s, a Java worker in queues, and a judged throttle")
    cluster.addoption("--move-mb", type=int, help="MB to reassign: 12, or 5000 with --long")
    cluster.addoption("--churn-minutes", type=float, default=60)


def pytest_configure(config):
    report.checks_timings = config.getoption("timings")
    # Brokers need a real disk, and /tmp may be memory. `--basetemp` chooses another one.
    TARGET.mkdir(exist_ok=True)
    os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", str(TARGET))
    # An interrupted run stops its servers.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_collection_finish():
    """The modules and the thousands of tests stay, so the collector need not visit them again."""
    gc.freeze()


def pytest_unconfigure(config):
    """Prints the closing line that scripts/lib/parts reads."""
    terminal = config.pluginmanager.get_plugin("terminalreporter")
    if terminal and not hasattr(config, "workerinput"):
        passed, failed, errors, skipped = (
            len(terminal.stats.get(name, ())) for name in ("passed", "failed", "error", "skipped"))
        if passed or failed or errors or skipped:
            terminal.write_line(f"{passed} passed, {failed + errors} failed, {skipped} skipped")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call():
    """Skips a test that a client or this machine cannot run."""
    try:
        return (yield)
    except Unsupported as why:
        pytest.skip(str(why))


pytest_runtest_setup = pytest_runtest_call


def pytest_runtest_logstart():
    for node in [node for node in list(LAUNCHED) if not node.is_running]:
        del LAUNCHED[node]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Adds to a failure the end of the log of each node that ran during the test."""
    outcome = yield
    if outcome.failed:
        outcome.sections += [(f"log of {node}", last_lines(node.log))
                             for node in list(LAUNCHED) if node.log.exists()]
    return outcome


@pytest.fixture(scope="session")
def binary(pytestconfig):
    """The `corelog` under test."""
    return Path(pytestconfig.getoption("corelog")).resolve()
