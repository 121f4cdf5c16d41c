"""Runs `corelog cluster status` while a client fails, and requires it to name the cause."""

import json
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any, Self

from . import checks
from .admin import PATIENCE_S
from .client import Client
from .launch import Cluster

# Status must explain a failure of this length.
FAILURE_S = 30
# Status is first asked after so long, and then with these pauses.
SUSPECT_S, PAUSE_S = 8, 2
# Stands for the kind of a finding if the command names a broker that it cannot reach.
NO_BROKER = "no_broker"


def ask_status(cluster: Cluster) -> tuple[int, list[Any]]:
    """The exit code and the findings."""
    flags = cluster.operator_flags()
    done = subprocess.run([cluster.binary, "cluster", "status", "-o", "json", *flags], text=True,
                          capture_output=True, check=False, timeout=PATIENCE_S)
    if done.stdout:
        return done.returncode, json.loads(done.stdout)["findings"]
    is_named = any(address in done.stderr for address in flags[1].split(","))
    return done.returncode, [
        {"kind": NO_BROKER, "is_fault": is_named, "problem": done.stderr, "remedy": ""}]


class StatusWatch(threading.Thread):
    """Watches all running clients of a cluster during a `with` block, and fails at its end."""

    def __init__(self, cluster: Cluster, note: Callable[[str], None]) -> None:
        super().__init__(name="status-watch", daemon=True)
        self.cluster, self.note = cluster, note
        # The kinds of findings that explain the test's fault; None for any.
        self.causes: frozenset[str] | None = None
        # Each client's successes, and since when it has had no more.
        self.seen: dict[Client, tuple[int, float]] = {}
        self.verdicts: list[checks.Verdict] = []
        self.failure: Exception | None = None
        self.over = threading.Event()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self.over.set()
        self.join()
        if kind is None and self.failure is not None:
            raise self.failure

    def run(self) -> None:
        try:
            while not self.over.wait(PAUSE_S):
                self.look()
                if any(self.failed_s(client) >= SUSPECT_S for client in self.seen):
                    self.judge()
        except Exception as failure:
            self.note(str(failure))
            self.failure = failure

    def look(self) -> None:
        seen = {}
        for one in threading.enumerate():
            if isinstance(one, Client) and one.cluster is self.cluster and not one.over.is_set():
                if (count := one.successes()) is not None:
                    is_same = one in self.seen and self.seen[one][0] == count
                    seen[one] = self.seen[one] if is_same else (count, time.monotonic())
        self.seen = seen

    def failed_s(self, client: Client) -> float:
        """For how long the client has had no success."""
        seen = self.seen.get(client)
        return time.monotonic() - seen[1] if seen else 0

    def judge(self) -> None:
        began = time.monotonic()
        exit_code, findings = ask_status(self.cluster)
        faults = frozenset(one["kind"] for one in findings if one["is_fault"])
        failing = [one.name for one in self.seen if self.failed_s(one) >= SUSPECT_S]
        self.note(f"{failing} fail; status exits with {exit_code} and names {sorted(faults)}")
        self.verdicts.append(checks.Verdict(began, exit_code, faults))
        self.look()
        for client, (_, since) in self.seen.items():
            checks.check_explained(
                client.name, since, FAILURE_S + client.recovery_s, self.verdicts, self.causes)
