"""Each program has a cluster of its own."""

import functools

import pytest

from . import connect, flink, gateway, mirror, registry, spark, streams
from .deployment import Deployment

pytestmark = pytest.mark.soak

# The first part of a name is the program's user.
TESTS = {
    "streams": streams.run,
    "streams/streams-group": functools.partial(streams.run, protocol="streams"),
    "mirror": mirror.run,
    "connect/debezium": connect.debezium,
    "connect/jdbc-source": connect.jdbc_source,
    "connect/mongodb-sink": connect.mongodb_sink,
    "connect/s3-sink": connect.s3_sink,
    "connect/opensearch-sink": connect.opensearch_sink,
    "connect/other-users": connect.other_users,
    "registry": registry.run,
    "gateway": gateway.run,
    "flink": flink.run,
    "spark": spark.run,
}


@pytest.mark.parametrize("name", TESTS)
def test_program(binary, tested, tmp_path, monkeypatch, name):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    with Deployment(tmp_path, name.split("/")[0], binary, not tested) as deployment:
        deployment.start()
        TESTS[name](deployment)
        deployment.check_nodes()
