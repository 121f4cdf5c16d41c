"""A broker turns slow, is sidelined, and returns, all without a command."""

import contextlib
import time
from collections.abc import Callable, Iterator

import pytest

from .. import slowness
from ..admin import partitions, require, until
from ..commands import await_finding, await_health, await_none, corelog
from ..nodes import Node, scrape
from ..plans import staged
from ..stage import Stage
from ..workload import LEDGER, Ledger

SIDELINED = "is sidelined because it is slow"


def await_sidelined(stage: Stage, node: Node, topic: str, cause: str = "") -> None:
    """It leads nothing, is in none of the topic's ISRs, and status names it."""
    began = time.monotonic()
    other = next(one for one in stage.cluster.brokers if one is not node)

    def is_out() -> None:
        for one in partitions(other):
            require(one.leader != node.id, one.describe())
            require(one.topic != topic or one.isr == set(one.replicas) - {node.id}, one.describe())

    until(lambda: require(scrape(other)["corelog_sidelined_broker"] == node.id, "not sidelined"))
    until(is_out)
    stage.note(f"{node} is out after {time.monotonic() - began:.1f} s")
    until(lambda: require(stage.admin.active_controller() is not node, f"{node} leads the quorum"))
    await_finding(stage, "broker_slow", f"broker {node.id} {SIDELINED}: {cause}")


def await_return(stage: Stage, topic: str) -> None:
    stage.admin.await_partitions(
        topic, lambda one: one.isr == set(one.replicas) and one.leader == one.replicas[0])
    await_none(stage, "broker_slow")


@contextlib.contextmanager
def writing(stage: Stage, topic: str) -> Iterator[Ledger]:
    """A further ledger, of which each broker leads one partition."""
    stage.admin.create(topic, [(1, 2, 3), (2, 3, 1), (3, 1, 2)], min_insync_replicas=2)
    ledger = Ledger(stage.cluster, topic, 3)
    ledger.start()
    try:
        ledger.await_progress()
        yield ledger
        ledger.await_progress()
        ledger.finish()
        ledger.check(stage.admin)
    finally:
        ledger.over.set()


@staged("slow-quick", "combined", quick=True, is_loaded=False, is_isolated=False,
        settings={"broker.session.timeout.ms": 30_000})
def test_pausing_broker(stage: Stage) -> None:
    """The long pauses and sessions suit a busy machine. A restart spares the quiet time."""
    node = stage.admin.active_controller()
    with writing(stage, "steady") as ledger:
        with slowness.pauses(node, period_s=2):
            await_sidelined(stage, node, ledger.topic)
            ledger.await_progress()
        node.restart()
        stage.admin.settle()
        await_health(stage)


@pytest.mark.parametrize("fault, target, cause", [
    (slowness.pauses, 1, ""), (slowness.slow_disk, 2, "a write to its disk"),
    (slowness.slow_link, 3, "its responses")], ids=["pauses", "disk", "link"])
@staged("slow", "combined", is_light=True)
def test_slow_broker(stage: Stage, fault: Callable[[Node], contextlib.AbstractContextManager[None]],
                     target: int, cause: str) -> None:
    node = stage.cluster.broker(target)
    with writing(stage, f"steady-{target}") as ledger:
        with fault(node):
            await_sidelined(stage, node, LEDGER, cause)
            ledger.await_progress()
            stage.workload.await_progress()
        await_return(stage, LEDGER)


@staged("slow-stand-in", "combined", is_loaded=False)
def test_sidelined_broker_stands_in(stage: Stage) -> None:
    """It rejoins for a drained broker and for a dead one, and when the autopilot only advises."""
    node, other = stage.cluster.broker(1), stage.cluster.broker(2)
    # The leaders park these.
    stage.admin.create("idle", [(3, 1, 2), (2, 3, 1)] * 40, min_insync_replicas=2)
    with writing(stage, "steady") as ledger, slowness.slow_disk(node):
        await_sidelined(stage, node, ledger.topic)
        assert "would be safe to stop" in corelog(stage, "cluster drain 2 --dry-run")
        assert "is safe to stop" in corelog(stage, "cluster drain 2")
        corelog(stage, "cluster undrain 2")
        await_sidelined(stage, node, ledger.topic)
        other.kill()
        for topic in (ledger.topic, "idle"):
            stage.admin.await_partitions(topic, lambda one: one.isr == {1, 3})
        ledger.await_progress()
        other.start()
        await_sidelined(stage, node, ledger.topic)
        corelog(stage, "config set broker all autopilot=advise")
        stage.admin.await_partitions("idle", lambda one: len(one.isr) == 3)
        await_finding(stage, "broker_slow", "broker 1 is slow", "autopilot=on")
