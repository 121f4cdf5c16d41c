"""A single node, which grows to a cluster under the workload."""



from .admin import partitions, until
from .client import LEDGER
from .commands import await_health, corelog
from .faults import serve_without
from .launch import Cluster
from .nodes import Node, Settings
from .stage import Stage

ONE_REPLICA = {"offsets.topic.replication.factor": 1, "transaction.state.log.replication.factor": 1,
               "transaction.state.log.min.isr": 1}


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
