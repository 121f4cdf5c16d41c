"""A cluster of combined nodes that grows and shrinks under the workload."""

import collections
import subprocess

from ..admin import ask, partitions, require, until
from ..changes import PREFIX
from ..commands import COMMAND_S, await_health, command, corelog
from ..growing import SingleNode, from_single_node
from ..plans import staged
from ..records import hosted
from ..stage import Stage

THROTTLE = "--throttle 4MiB"

GROWING = staged("growing", "combined", is_isolated=False)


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


@GROWING
def test_balance(stage: Stage) -> None:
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


@GROWING
def test_decommission(stage: Stage) -> None:
    """The command moves all replicas off the fourth broker, and unregisters it once it stops."""
    if len(stage.cluster.brokers) == 3:
        test_balance(stage)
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


@staged("growing-single", "combined", make=SingleNode, is_isolated=False)
def test_single_node_to_three(stage: Stage) -> None:
    from_single_node(stage)
