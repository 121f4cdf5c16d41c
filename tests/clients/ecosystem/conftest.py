"""Single brokers. With `--reference`, Apache Kafka takes the place of Corelog."""

import contextlib

import pytest

from tests.clients.ecosystem.clusters import Cluster
from tests.cluster import install
from tests.cluster.single import install_kafka


@pytest.fixture(scope="package", autouse=True)
def jars():
    install_kafka()
    install("ecosystem")


@pytest.fixture(scope="package")
def tested(pytestconfig, binary):
    """The binary of the brokers, or None for Apache Kafka."""
    return None if pytestconfig.getoption("reference") else binary


@pytest.fixture
def running():
    with contextlib.ExitStack() as running:
        yield running


@pytest.fixture
def cluster(running, tested, tmp_path):
    return Cluster(running, tmp_path / "tested", tested)
