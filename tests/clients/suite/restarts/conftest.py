"""Each module here has a broker of its own, which its tests may restart."""

import contextlib

import pytest

from tests.clients.suite.clients import talking_to
from tests.clients.suite.tools import Tools

# So that what is to leave a log leaves it while a test waits.
CLEANING = {"log.cleaner.backoff.ms": 500, "log.retention.check.interval.ms": 500,
            "log.segment.delete.delay.ms": 500}

# Apache Kafka looks for transactions that are too old every ten seconds unless it is told.
EXPIRING = {"transaction.abort.timed.out.transaction.cleanup.interval.ms": 1000}

# So that a member of the new protocol is missed as soon as one of the classic protocol.
SHORT_SESSIONS = {
    f"group.{kind}.{bound}{name}.ms": value
    for kind in ("consumer", "streams") for bound in ("min.", "")
    for name, value in (("heartbeat.interval", 1000), ("session.timeout", 6000))}


@pytest.fixture(scope="module")
def settings():
    """A module overrides this fixture for other settings."""
    return SHORT_SESSIONS


@pytest.fixture(scope="module")
def broker(launch, settings, pytestconfig):
    expiring = EXPIRING if pytestconfig.getoption("reference") else {}
    with launch(CLEANING | expiring | settings, is_small=True) as broker:
        yield broker


@pytest.fixture(scope="module")
def logs(tmp_path_factory):
    return tmp_path_factory.mktemp("clients")


@pytest.fixture(scope="module")
def clients(broker, logs):
    with talking_to(broker, logs) as clients:
        yield clients


@pytest.fixture(scope="module")
def tools(broker, logs):
    with contextlib.closing(Tools(broker.address, logs, None)) as tools:
        yield tools
