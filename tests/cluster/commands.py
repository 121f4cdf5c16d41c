"""Runs Corelog's commands and Kafka's tools against a stage, and waits for findings of status."""

import json
import re
import subprocess
from typing import Any

from .admin import PATIENCE_S, require, until
from .nodes import Node
from .security import ADMIN
from .stage import Stage
from .watch import ask_status

FEATURES = "org.apache.kafka.tools.FeatureCommand"
COMMAND_S = 150
MANAGER = "kafka_server_replicamanager_"
CLUSTER = "org.apache.kafka.tools.ClusterTool"
UNHEALTHY = 10
LEADER_ELECTION = "org.apache.kafka.tools.LeaderElectionCommand"
REASSIGN = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"


def command(stage: Stage, words: str, *first: Node) -> list[str]:
    """The brokers of `first` lead the bootstrap list."""
    brokers = [*first, *(node for node in stage.cluster.brokers if node not in first)]
    bootstrap = ",".join(node.address for node in brokers)
    security = stage.cluster.security
    login = ["--command-config", str(security.properties(ADMIN))] if security else []
    return [str(stage.cluster.binary), *words.split(), "--bootstrap", bootstrap, *login]


def corelog(stage: Stage, words: str, *first: Node, given: str = "") -> str:
    done = subprocess.run(command(stage, words, *first), input=given, text=True, check=False,
                          capture_output=True, timeout=COMMAND_S)
    assert done.returncode == 0, f"corelog {words}: {done.stderr}"
    return done.stdout


def require_output(stage: Stage, words: str, expected: str) -> None:
    printed = corelog(stage, words)
    require(expected in printed, f"corelog {words} prints {printed}")


def ask(stage: Stage, words: str, *first: Node) -> Any:
    return json.loads(corelog(stage, f"{words} -o json", *first))


def lines(numbers: range) -> str:
    return "".join(f"{number}\n" for number in numbers)


def status(stage: Stage) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command(stage, "cluster status", *stage.admin.running()), text=True,
                          capture_output=True, check=False, timeout=COMMAND_S)


def await_health(stage: Stage) -> None:
    def attempt() -> None:
        done = status(stage)
        require(done.returncode == 0, f"corelog cluster status: {done.stdout}{done.stderr}")

    until(attempt)


def await_finding(stage: Stage, kind: str, problem: str = "", remedy: str = "") -> Any:
    """A finding of this kind that has these words."""
    def attempt() -> Any:
        exit_code, findings = ask_status(stage.cluster)
        found = [one for one in findings
                 if one["kind"] == kind and problem in one["problem"] and remedy in one["remedy"]]
        stage.note(f"status has {findings}")
        require(found, f"no {kind} with {problem!r} and {remedy!r} in {findings}")
        assert exit_code == (UNHEALTHY if any(one["is_fault"] for one in findings) else 0), findings
        return found[0]

    return until(attempt, pause_s=1)


def await_none(stage: Stage, kind: str, seconds: float = PATIENCE_S) -> None:
    """Until the cluster is healthy, and has no note of this kind."""
    def attempt() -> None:
        exit_code, findings = ask_status(stage.cluster)
        require(exit_code == 0 and all(one["kind"] != kind for one in findings), str(findings))

    until(attempt, seconds, pause_s=1)


def printed_command(finding: Any) -> str:
    """The arguments of the first command in a remedy."""
    return str(re.findall("`corelog (.*?)`", finding["remedy"])[0])


def tool(stage: Stage, main: str, *arguments: str) -> str:
    return stage.cluster.tool(main, "--bootstrap-server", stage.cluster.bootstrap, *arguments)


def expect_refusal(stage: Stage, words: str, reason: str, *first: Node) -> None:
    done = subprocess.run(command(stage, words, *first), text=True, check=False,
                          capture_output=True, timeout=COMMAND_S)
    stage.note(f"corelog {words}: {done.stdout}{done.stderr}")
    assert done.returncode == 1 and reason in done.stderr, f"corelog {words}: {done}"
