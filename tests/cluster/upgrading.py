"""Builds the binaries of earlier releases, and moves a node from one binary to another."""

import contextlib
import functools
import subprocess
from collections.abc import Iterator
from pathlib import Path

from . import CLIENTS
from .admin import require, until
from .commands import corelog
from .nodes import CorelogNode, Node
from .queue_stage import QUEUE_SETTINGS, QueueStage
from .stage import Stage

# The first release with queues and the registry; 0.2.0; and 0.1.0, which has no clusters.
QUEUES, RELEASE, SINGLE = "0dccbc55", "ce72bf86", "fc2dec7"
# 0.3.0, the first release with tiers, backups and mirrors.
TIERS = "b83c5c66"
# The workload compares the replicas of each topic from offset 0.
UNPRUNED = QUEUE_SETTINGS | {"share.coordinator.state.topic.prune.interval.ms": 24 * 3600 * 1000}


@functools.cache
def built(commit: str) -> Path:
    script = CLIENTS.parent.parent / "scripts/lib/build-commit"
    return Path(subprocess.check_output([script, commit], text=True).strip())


def restart(stage: Stage, node: Node, binary: Path, is_killed: bool = False) -> None:
    assert isinstance(node, CorelogNode)
    stage.note(f"{node} gets {binary}")
    if node.is_running:
        node.kill() if is_killed else node.stop()
    node.binary = binary
    node.start()
    stage.check()


@contextlib.contextmanager
def leading(stage: Stage, node: Node) -> Iterator[None]:
    """Makes this node the leader of the quorum and of all partitions, for a while."""
    others = ",".join(str(one.id) for one in stage.cluster.nodes if one is not node)
    corelog(stage, f"config set broker all drained.nodes={others}")
    until(lambda: require(stage.admin.active_controller() is node, f"{node} does not lead"))
    stage.workload.await_progress()
    if isinstance(stage, QueueStage):
        stage.queue.await_progress()
    yield
    corelog(stage, "config set broker all --unset drained.nodes")
    stage.check()
