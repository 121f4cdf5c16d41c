"""Each test has nodes of its own, which start in a fraction of a second."""

import contextlib

import pytest

from tests.clients.services.nodes import Site


@pytest.fixture
def site(binary, tmp_path):
    with contextlib.closing(Site(binary, tmp_path)) as site:
        yield site


def pytest_ignore_collect(collection_path, config):
    """The tests on Flink are all long, and their imports would cost each worker a second."""
    is_flink = collection_path.name in ("flink", "test_sql.py")
    return (is_flink and config.getoption("markexpr") == "not soak") or None
