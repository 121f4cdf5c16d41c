#!/usr/bin/env python3
"""Runs tools, frameworks and exporters of Kafka's world against Corelog; see README.md."""

import argparse
import contextlib
import os
import pathlib
import signal
import subprocess
import sys

CLIENTS = pathlib.Path(__file__).resolve().parent.parent

from tests.clients.ecosystem import churn
from tests.clients.ecosystem import commands
from tests.clients.ecosystem import connectors
from tests.clients.ecosystem import exporters
from tests.clients.ecosystem import mirror
from tests.clients.ecosystem import snapshots
from tests.clients.ecosystem import topologies
from tests.clients.suite.clients import CACHE
from tests.clients.ecosystem.clusters import Clusters
from tests.clients.suite.report import BrokerGone, Report

# Commands come first: they list what there is, which must be the same in both brokers.
PARTS = (commands, exporters, snapshots, topologies, connectors, mirror, churn)


def stack():
    """The last part. It imports tests/cluster and the Python clients, once they are installed."""
    sys.path[1:1] = [str(CLIENTS.parent), *map(str, CACHE.glob("venv/lib/*/site-packages"))]
    from tests.clients.ecosystem.stack import suite
    return suite


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--corelog", metavar="BINARY", required=True, help="the broker to test")
    parser.add_argument("--only", metavar="NAME", default="", help="tests whose name contains it")
    parser.add_argument("--reference", action="store_true",
                        help="Apache Kafka in Corelog's place, to see whose fault a failure is")
    chosen = parser.parse_args()
    installer = CLIENTS.parents[1] / "scripts/lib/client-tests.sh"
    subprocess.run([installer, CACHE, "java", "python", "ecosystem"], check=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))  # ends what was started, too
    os.environ["JDK_JAVA_OPTIONS"] = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
    with contextlib.ExitStack() as running:
        clusters = Clusters(running, None if chosen.reference else chosen.corelog, chosen.corelog)
        report = Report(chosen.only, clusters.corelog.bootstrap)
        try:
            for part in (*PARTS, stack()):
                part.run_all(report, clusters)
        except BrokerGone as gone:
            report.count("failed", f"FAILED the rest: {gone}")
    return report.close()


if __name__ == "__main__":
    sys.exit(main())
