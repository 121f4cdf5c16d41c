"""The operator's commands, the faults that interrupt them, and the replacement of brokers."""

import json
import signal
import subprocess
import time
from collections.abc import Callable
from typing import Any

from tests.clients.suite.report import say

from ..admin import require, until
from ..client import LEDGER
from ..nodes import Node
from ..processes import spawn
from ..records import expect_denied
from ..stage import Stage
from . import state
from .applications import Applications
from .site import Site

COMMAND_S = 300
UNHEALTHY = 10
# The controllers need another login than the brokers.
CHECK = "migrate check --skip-controllers"
BROKER_STEPS = [f"decommission {node_id}" for node_id in range(1, 7)]
CONTROLLER_STEPS = [f"{verb} {to}" for verb in ("migrate to", "add voters of")
                    for to in ("corelog", "kafka")]


class Operator:
    def __init__(self, stage: Stage, has_faults: bool) -> None:
        assert isinstance(stage.cluster, Site) and stage.running is not None
        self.stage, self.site, self.admin = stage, stage.cluster, stage.admin
        self.chance, self.has_faults = stage.chance, has_faults
        # Each half loses a command at one random step, and a node at another.
        self.faults = {
            step: victim for steps in (BROKER_STEPS, CONTROLLER_STEPS) if has_faults
            for step, victim in zip(self.chance.sample(steps, 2), ("command", "node"), strict=True)}
        # The commands that have ended before their kill. A later step gets it.
        self.missed = 0
        self.killed: list[Node] = []
        state.plant(self.site)
        self.applications = Applications(self.site, self.admin)
        stage.running.callback(self.applications.close)
        self.applications.await_progress()
        state.commit_idle_group(self.admin)
        self.prepare()
        self.state = until(lambda: state.describe(self.site, self.admin))

    def launch(self, words: str) -> subprocess.Popen[bytes]:
        self.stage.note(f"corelog {words}")
        return spawn(
            [self.site.binary, *words.split(), "-o", "json", *self.site.operator_flags()],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def run(self, words: str, status: int = 0) -> Any:
        command = self.launch(words)
        output, errors = command.communicate(timeout=COMMAND_S)
        assert command.returncode == status, f"corelog {words}: {errors.decode()}{output.decode()}"
        return json.loads(output)

    def interrupt(self, step: str, words: str, delay_s: float,
                  has_begun: Callable[[], bool] = lambda: True) -> None:
        """Runs a command with the step's fault, if it has one. The caller then runs it again."""
        if (victim := self.faults.pop(step, None)) is None:
            if not self.missed:
                return
            victim, self.missed, delay_s = "command", self.missed - 1, delay_s / 4
        command = self.launch(words)
        while command.poll() is None and not has_begun():
            time.sleep(0.0002)
        time.sleep(self.chance.uniform(0, delay_s))
        if victim == "command":
            command.kill()
            if command.wait() != -signal.SIGKILL:
                self.missed += 1
                return
        else:
            node = self.chance.choice([node for node in self.site.nodes if node.is_running])
            node.kill()
            victim, self.killed = str(node), [node]
        say(f"killed {victim} in the step {step}")
        self.stage.note(f"killed {victim}")
        # A broker cannot start without controllers.
        if any(node.is_running or node in self.killed for node in self.site.controllers):
            self.revive()
        command.communicate(timeout=COMMAND_S)

    def revive(self) -> None:
        self.site.start_all(self.killed)
        self.killed = []

    def prepare(self) -> None:
        if self.site.is_old:
            found = {(one["impact"], one["kind"]) for one in self.run(CHECK, UNHEALTHY)["findings"]}
            stops = {one for one in found if one[0] != "differs"}
            assert stops == {("stops_controllers", "metadata_version")}, found
            assert ("differs", "default") in found, found
        elif not self.site.has_own_controllers:
            self.run(CHECK)

    def await_health(self) -> None:
        def attempt() -> None:
            command = self.launch("cluster status")
            output, errors = command.communicate(timeout=COMMAND_S)
            require(command.returncode == 0, f"corelog cluster status: {(errors + output)!r}")

        until(attempt)

    def check(self) -> None:
        self.stage.check()
        self.applications.await_progress()
        self.applications.check()
        for node in self.site.brokers:
            expect_denied(self.site, node, LEDGER)

        def attempt() -> None:
            found = state.describe(self.site, self.admin)
            require(found == self.state, f"lost {self.state - found}, new {found - self.state}")

        until(attempt, seconds=30)

    def replace_brokers(self, kind: str) -> None:
        site = self.site
        for old in list(site.brokers):
            site.add_broker(kind, old.id + 3).start()
            is_voter = old in site.controllers
            words = f"cluster decommission {old.id} --throttle 1MiB"
            words += " --keep-controller" * is_voter
            self.interrupt(f"decommission {old.id}", f"{words} --no-wait", 2)
            assert self.run(f"{words} --no-wait")["state"] == "awaiting_stop"
            old.stop()
            self.stage.check_logs()
            site.brokers.remove(old)
            if is_voter:
                site.configure(old)
                old.start()
            assert self.run(words)["state"] == "removed"
            self.await_health()
            self.applications.await_progress()
        self.check()
