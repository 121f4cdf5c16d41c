"""Spark's Structured Streaming reads a topic into its file sink."""

import json
import shlex
import sys
from pathlib import Path

from . import manual, packages, topics
from .deployment import HOST
from .flow import Flow

# Spark brings the source's other dependencies.
JARS = ("spark-*-kafka-*", "kafka-clients-*", "commons-pool2-*")


def start(deployment):
    """Spark's JVM ends with the Python process."""
    jars = [str(jar) for name in JARS for jar in packages.maven("spark-kafka").glob(name)]
    options = deployment.file("source.json", json.dumps(manual.settings(deployment.block("spark"))))
    arguments = ["--master", "local[2]", "--driver-memory", "768m", "--jars", ",".join(jars),
                 "--conf", "spark.ui.enabled=false", "pyspark-shell"]
    deployment.run(
        "spark",
        [sys.executable, "-P", packages.HERE / "spark_job.py", options, deployment.scratch],
        PYTHONPATH=packages.pypi("spark"), PYSPARK_SUBMIT_ARGS=shlex.join(arguments),
        SPARK_LOCAL_IP=HOST, SPARK_LOCAL_DIRS=deployment.scratch)


def committed_rows(directory):
    """Only the files in the sink's log count. Each file of the log starts with a version line."""
    names = {Path(json.loads(line)["path"]).name for log in directory.glob("_spark_metadata/[0-9]*")
             for line in log.read_text().splitlines()[1:]}
    return [json.loads(row) for name in names for row in (directory / name).read_text().split()]


def run(deployment):
    start(deployment)
    flow = Flow(deployment, topics.writer(deployment.client()),
                lambda: committed_rows(deployment.scratch / "orders"))
    flow.lose_node(deployment.admin.active_controller)
    flow.check(flow.finish())
