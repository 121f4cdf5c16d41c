"""The list of tests. Each has a cluster of its own."""

import functools
import os

from . import connect, flink, gateway, guide, mirror, registry, spark, streams
from .deployment import Deployment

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


def run_all(report, clusters):
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    for test in guide.single, guide.secured:
        name = f"stack/connect/guide/{test.__name__}"
        report.test(name, functools.partial(test, name, clusters))
    for name in TESTS:
        report.test(f"stack/{name}", functools.partial(run, name, clusters))


def run(name, clusters):
    with Deployment(f"stack/{name}", name.split("/")[0], clusters) as deployment:
        deployment.start()
        TESTS[name](deployment)
        deployment.check_nodes()
    for node in deployment.cluster.nodes:
        node.wipe()
