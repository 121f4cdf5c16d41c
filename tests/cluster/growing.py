"""A cluster of combined nodes that grows and shrinks under the workload."""

import collections
import subprocess

from tests.clients.suite.report import Report

from .admin import ask, partitions, require, until
from .changes import PREFIX
from .client import LEDGER
from .faults import serve_without
from .launch import ARRANGEMENTS, Cluster
from .nodes import Node, Settings
from .operating import COMMAND_S, command, corelog
from .quorum import await_health
from .scenarios import hosted
from .stage import Options, Stage

THROTTLE = "--throttle 4MiB"


def layout(stage: Stage) -> dict[str, tuple[int, ...]]:
    """The replicas of the partitions that are not created and deleted all the time."""
    found = until(lambda: partitions(stage.cluster.broker(1)))
    return {str(one): one.replicas for one in found if not one.topic.startswith(PREFIX)}


def registered(stage: Stage) -> set[int]:
    response = ask(stage.cluster.broker(1), "DescribeCluster", 2, include_fenced_brokers=True)
    return {one.broker_id for one in response.brokers}


def dry_run(stage: Stage, words: str) -> None:
    before = layout(stage)
    assert corelog(stage, f"{words} --dry-run").strip(), f"corelog {words} prints no plan"
    assert layout(stage) == before, f"corelog {words} --dry-run has moved replicas"


def balance(stage: Stage) -> None:
    """A fourth broker gets replicas and leaderships."""
    fourth = stage.cluster.add_broker("corelog")
    fourth.start()
    dry_run(stage, "cluster balance")
    corelog(stage, f"cluster balance {THROTTLE}")

    def attempt() -> None:
        placed = layout(stage).values()
        counts = collections.Counter(broker for replicas in placed for broker in replicas)
        require(all(len(replicas) == 3 for replicas in placed), f"the replicas are {placed}")
        require(counts[fourth.id] >= len(placed) // 3, f"the brokers have {counts} replicas")
        require(any(replicas[0] == fourth.id for replicas in placed), f"{fourth} leads nothing")

    until(attempt)
    await_health(stage)


def decommission(stage: Stage) -> None:
    """The command moves all replicas off the fourth broker, and unregisters it once it stops."""
    if len(stage.cluster.brokers) == 3:
        balance(stage)
    fourth = stage.cluster.broker(4)
    topics = {name.rsplit("-", 1)[0] for name in layout(stage)}
    dry_run(stage, "cluster decommission 4")
    corelog(stage, f"cluster decommission 4 {THROTTLE} --no-wait")

    def is_empty() -> None:
        left = [one for one in partitions(fourth) if fourth.id in one.replicas]
        require(not left and not any(hosted(stage, 4, topic) for topic in topics),
                f"{fourth} still has replicas: {left}")

    until(is_empty)
    with subprocess.Popen(command(stage, "cluster decommission 4"), stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, text=True) as waiting:
        try:
            fourth.stop()
            _, errors = waiting.communicate(timeout=COMMAND_S)
        finally:
            waiting.kill()
    assert waiting.returncode == 0, f"corelog cluster decommission: {errors}"
    stage.check_logs()
    stage.cluster.brokers.remove(fourth)
    until(lambda: require(registered(stage) == {1, 2, 3}, f"{fourth} is still registered"))
    assert all(len(replicas) == 3 for replicas in layout(stage).values()), layout(stage)
    await_health(stage)


class SingleNode(Cluster):
    """Only node 1 runs, as the only voter of its file."""

    clustered: Settings

    def start(self) -> None:
        self.prepare()
        first = self.broker(1)
        self.clustered = first.settings
        first.settings = self.clustered | {
            "controller.quorum.voters": f"1@{first.controller_address}",
            "default.replication.factor": 1}
        first.start()
        self.read_id()


def from_single_node(stage: Stage) -> None:
    """The clients keep running, and at the end go on without the first node."""
    cluster, first = stage.cluster, stage.cluster.broker(1)
    assert isinstance(cluster, SingleNode)
    assert not (first.data / "quorum").exists(), f"{first} is no single node"
    first.stop()
    first.settings = cluster.clustered
    cluster.start_all(cluster.nodes)
    stage.check()
    replicate(stage, first)
    stage.check()
    first.kill()
    serve_without(stage, first)
    first.start()
    await_health(stage)


def replicate(stage: Stage, first: Node) -> None:
    """The stream of topic changes pauses, so that its topics get three replicas too."""
    changes = stage.workload.changes
    assert changes is not None
    with changes.changing:
        changes.replication_factor = 3
        for topic in sorted({one.topic for one in until(lambda: partitions(first))}):
            corelog(stage, f"topic alter {topic} --replication-factor 3")
            stage.admin.await_partitions(topic, lambda one: len(one.replicas) == len(one.isr) == 3)
    corelog(stage, f"topic alter {LEDGER} --config min.insync.replicas=2")


def run(report: Report, options: Options) -> None:
    combined = ARRANGEMENTS["combined"]
    with Stage(report, options, "combined/growing", is_isolated=False, **combined) as stage:
        stage.test("balance", balance)
        stage.test("decommission", decommission)
    with Stage(report, options, "combined/growing/single", make=SingleNode, is_isolated=False,
               **combined) as stage:
        stage.test("to-three", from_single_node)
