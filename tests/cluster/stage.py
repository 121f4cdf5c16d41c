"""Runs tests one after the other on one cluster, and replaces the cluster after a failure."""

import contextlib
import random
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.clients.python.protocol import Unsupported
from tests.clients.suite.report import say
from tests.cluster.logs import last_lines, logged

from . import checks
from .admin import Admin
from .launch import Cluster
from .nodes import CorelogNode, Node
from .security import CLIENT
from .watch import StatusWatch
from .workload import Workload

SETTINGS = {
    "group.consumer.min.heartbeat.interval.ms": 1000,
    "group.consumer.heartbeat.interval.ms": 1000,
    "group.consumer.min.session.timeout.ms": 10_000,
    "group.consumer.session.timeout.ms": 10_000,
    "request.timeout.ms": 8000,
    # Replicas compact at different times, and their batches would differ.
    "log.cleaner.min.compaction.lag.ms": 24 * 3600 * 1000,
    "replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector",
}


@dataclass(frozen=True)
class Options:
    binary: Path
    directory: Path
    seed: int
    is_long: bool
    keeps_files: bool


class Stage:
    """A cluster, under the workload if `is_loaded`. It starts with the first test that runs.

    `make` gets the `arguments`, and returns the cluster.
    """

    cluster: Cluster
    admin: Admin
    workload: Workload
    watch: StatusWatch

    def __init__(self, options: Options, name: str, *, is_loaded: bool = True,
                 is_light: bool = False, make: Callable[..., Cluster] = Cluster,
                 **arguments: Any) -> None:
        self.options, self.name, self.is_loaded = options, name, is_loaded
        self.is_light, self.make = is_light, make
        # The name of a loss in the current test, if that provokes a cause of it.
        self.loss: str | None = None
        self.arguments = {"settings": SETTINGS, "is_isolated": True} | arguments
        self.running: contextlib.ExitStack | None = None
        self.chance = random.Random()
        self.expected: dict[Node, list[str]] = {}
        self.checked: dict[Node, int] = {}

    @contextlib.contextmanager
    def testing(self, name: str, is_checked: bool) -> Iterator[None]:
        """Surrounds a test. If `is_checked`, the cluster must then recover and pass all checks."""
        with self.explaining(name):
            if self.running is None:
                self.open()
            self.chance.seed(f"{self.options.seed} {name}")
            self.note(name)
            with StatusWatch(self.cluster, self.note) as self.watch:
                yield
                self.watch.causes = None
                if is_checked:
                    self.check()

    @contextlib.contextmanager
    def explaining(self, name: str) -> Iterator[None]:
        """A failure ends the cluster, and is named after a panic or the provoked loss."""
        self.loss, was_running = None, self.running is not None
        try:
            yield
        except Unsupported:
            if not was_running:
                self.close()
            raise
        except Exception as failure:
            panics = self.explain(name) if self.running else []
            self.close(keeps_files=True)
            checks.expect(not panics, checks.CRASHES, " ".join(panics))
            if isinstance(failure, checks.Anomaly):
                raise failure.after(self.loss).with_traceback(failure.__traceback__) from None
            raise

    def open(self) -> None:
        self.options.directory.mkdir(parents=True, exist_ok=True)
        prefix = f"{time.strftime('%H%M%S')}-"
        directory = tempfile.mkdtemp(prefix=prefix, dir=self.options.directory)
        self.cluster = self.make(self.options.binary, directory, **self.arguments)
        self.running = contextlib.ExitStack()
        self.running.enter_context(self.cluster)
        self.admin = Admin(self.cluster)
        if self.cluster.security:
            self.admin.grant(CLIENT)
        if self.is_loaded:
            self.workload = Workload(self.admin, self.is_light)
            self.running.callback(self.workload.close)
            self.workload.start()

    def note(self, text: str) -> None:
        """Adds a line to the timeline beside the nodes' logs."""
        with open(self.cluster.directory / "timeline.log", "a") as timeline:
            now = time.time()
            clock = time.strftime("%H:%M:%S", time.gmtime(now))
            timeline.write(f"{clock}.{int(now % 1 * 1000):03} {text}\n")

    def expect_errors(self, node: Node, *patterns: str) -> None:
        """Lets the node log these errors during the current test."""
        self.expected.setdefault(node, []).extend(patterns)

    def expect_unclean_election(self, topic: str) -> None:
        for node in self.cluster.controllers:
            self.expect_errors(node, f"unclean election of .* {topic}-0")

    def accept_truncation(self, node: Node) -> None:
        """Removes the committed records that a follower has kept, which fail `cluster status`."""
        if isinstance(node, CorelogNode):
            self.admin.settle()
            shutil.rmtree(node.data / "truncated")

    def check(self) -> None:
        for node in self.cluster.nodes:
            node.check_running()
        self.note("recovering")
        self.admin.await_voters()
        if self.is_loaded:
            self.workload.check_metadata()
        self.admin.settle()
        if self.is_loaded:
            self.workload.await_progress()
            self.note("checking")
            self.workload.check()
        self.check_logs()

    def check_logs(self) -> None:
        for node in self.cluster.nodes:
            if isinstance(node, CorelogNode) and node.log.exists():
                start, self.checked[node] = self.checked.get(node, 0), node.log.stat().st_size
                checks.check_log(str(node), logged(node.log, start), self.expected.pop(node, []))

    def finish(self) -> None:
        if self.is_loaded:
            self.workload.finish()
        self.check_logs()

    def explain(self, name: str) -> list[str]:
        """Returns the panics in the logs."""
        say(f"{name}: --seed {self.options.seed}, logs and data in {self.cluster.directory}")
        for log in sorted(self.cluster.directory.glob("*.log")):
            say(last_lines(log))
        return [f"{node}: {line}" for node in self.cluster.nodes if node.log.exists()
                for line in logged(node.log).splitlines() if "panicked" in line]

    def close(self, keeps_files: bool = False) -> None:
        if self.running is not None:
            self.running.close()
            self.running = None
            if not (keeps_files or self.options.keeps_files):
                shutil.rmtree(self.cluster.directory)
