"""The benchmark of the services, which no other test runs."""

import sys

from tests.clients.suite.tools import checked


def test_the_benchmark_loads(pytestconfig):
    usage = checked([sys.executable, pytestconfig.rootpath / "bench/services", "--help"])
    assert "--baseline" in usage
