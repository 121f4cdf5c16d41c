"""A mirror, as its operator sees it."""

import contextlib
import json
import subprocess
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from ..admin import PATIENCE_S, require, until
from ..commands import command, corelog
from ..faults import link
from ..nodes import Node
from ..security import STRANGER
from ..stage import Stage
from . import logs

READ_RIGHTS = ("--topic * --operation read,describe-configs",
               "--group * --cluster --operation describe")


@dataclass
class Mirror:
    name: str
    source: Stage
    target: Stage

    def run(self, verb: str, flags: str = "", *first: Node) -> subprocess.CompletedProcess[str]:
        words = f"mirror {verb} {self.name} {flags} -o json"
        done = subprocess.run(command(self.target, words, *first), text=True, check=False,
                              capture_output=True, timeout=2 * PATIENCE_S)
        if verb != "status":
            self.target.note(f"corelog {words}: {' '.join(done.stdout.split())} {done.stderr}")
        return done

    def ask(self, verb: str, flags: str = "") -> Any:
        done = self.run(verb, flags)
        result = json.loads(done.stdout or "{}")
        assert done.returncode == 0, f"mirror {verb}: {result.get('problems', '')} {done.stderr}"
        return result

    def source_flags(self) -> str:
        """A secured source grants the mirror's user the documented rights, and no others."""
        flags, security = f"--from {self.source.cluster.bootstrap}", self.source.cluster.security
        if security is None:
            return flags
        for rights in READ_RIGHTS:
            corelog(self.source, f"acl add --principal {STRANGER} {rights}")
        return f"{flags} --from-config {security.properties(STRANGER)} --acls"

    def create(self, flags: str = "") -> Any:
        return self.ask("create", f"{self.source_flags()} {flags}")

    def promote(self) -> list[str]:
        return sorted(self.ask("promote", f"--wait {PATIENCE_S}s")["promoted"])

    def problems(self) -> list[Any]:
        done = self.run("status", "--partitions")
        require(done.stdout, f"mirror status: {done.stderr}")
        status, = json.loads(done.stdout)["mirrors"]
        assert status["is_healthy"] == (done.returncode == 0), done
        own = [one["problem"] for topic in status["topics"] for one in topic["partitions"]]
        return [one for one in status["problems"] + own if one and one["is_fault"]]

    def await_problem(self, kind: str) -> None:
        def attempt() -> None:
            found = self.problems()
            require(any(one["kind"] == kind for one in found), f"no {kind} among {found}")

        until(attempt, pause_s=1)

    def await_copy(self, topics: Iterable[str]) -> None:
        """Until the mirror is healthy, and has all that the source has now."""
        wanted = {topic: logs.ends(self.source, topic) for topic in topics}

        def attempt() -> None:
            require(not (found := self.problems()), f"the mirror has the faults {found}")
            for topic, ends in wanted.items():
                own = logs.ends(self.target, topic)
                is_there = len(own) == len(ends) and all(map(int.__ge__, own, ends))
                require(is_there, f"{topic} is copied up to {own} of {ends}")

        until(attempt, pause_s=1)
        self.target.note("the copy has caught up")

    def compare(self, topics: Iterable[str]) -> int:
        return logs.compare(self.source, self.target, list(topics))

    @contextlib.contextmanager
    def cut(self) -> Iterator[None]:
        """Drops all packets between the clusters."""
        links = [link(node) for node in self.target.cluster.nodes]
        for one in links:
            one.cut(node.host for node in self.source.cluster.nodes)
        yield
        for one in links:
            one.heal()
