"""Runs a cluster of Corelog and Apache Kafka nodes on loopback, until Ctrl-C."""

import argparse
import contextlib
import shlex
import signal
import sys
import tempfile
import time
from pathlib import Path

from tests.clients.suite.report import say

from .launch import ARRANGEMENTS, Arrangement, Cluster
from .nodes import CorelogNode


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/cluster", description=__doc__)
    parser.add_argument("command", choices=["up"])
    parser.add_argument("--corelog", type=Path, required=True, metavar="BINARY",
                        help="default: $CLUSTER_BINARY, or a debug build")
    parser.add_argument("--dir", type=Path, default=Path(__file__).parents[2] / "target/cluster",
                        help="for logs and data (default: target/cluster)")
    parser.add_argument("--controllers", type=int, choices=(1, 3, 5), default=1,
                        help="the number of Apache's controllers")
    parser.add_argument("--brokers", type=arrangement, default="corelog",
                        metavar="ARRANGEMENT|KIND,...",
                        help=f"{', '.join(ARRANGEMENTS)}, or a list such as corelog,java")
    parser.add_argument("--set", type=setting, action="append", default=[], metavar="KEY=VALUE",
                        help="a setting of all brokers")
    return parser.parse_args()


def arrangement(text: str) -> Arrangement:
    chosen = ARRANGEMENTS.get(text) or {"kinds": tuple(text.removesuffix(",").split(","))}
    if not set(chosen["kinds"]) <= {"corelog", "java"}:
        raise ValueError(text)
    return chosen


def setting(text: str) -> tuple[str, str]:
    name, value = text.split("=", 1)
    return name, value


def up(chosen: argparse.Namespace) -> None:
    chosen.dir.mkdir(parents=True, exist_ok=True)
    arguments = {"controllers": chosen.controllers} | chosen.brokers
    with (tempfile.TemporaryDirectory(prefix="up-", dir=chosen.dir) as directory,
          Cluster(chosen.corelog, directory, settings=dict(chosen.set), **arguments) as cluster):
        for node in cluster.nodes:
            assert node.process is not None
            http = f", HTTP {node.http_address}" if isinstance(node, CorelogNode) else ""
            say(f"{node}: {node.address}{http}, pid {node.process.pid}, {node.directory}")
        say(f"bootstrap.servers={cluster.bootstrap}")
        say(f"bootstrap.controllers={cluster.quorum}")
        say("Ctrl-C stops these processes and deletes their data")
        running = cluster.nodes
        while True:
            time.sleep(0.5)
            for node in [node for node in running if not node.is_running]:
                say(f"{node} has ended; to start it again: {shlex.join(node.command())}")
                running.remove(node)


def main() -> None:
    chosen = parse_arguments()
    if not chosen.corelog.is_file():
        sys.exit(f"{chosen.corelog} does not exist: build it, or name another with --corelog")
    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, on_signal)
    with contextlib.suppress(KeyboardInterrupt):
        up(chosen)


def on_signal(*_: object) -> None:
    """A second signal must not interrupt the killing of the nodes."""
    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, signal.SIG_IGN)
    raise KeyboardInterrupt


if __name__ == "__main__":
    main()
