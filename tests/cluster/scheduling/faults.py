"""The faults of a node, its clock and its scheduler. Each ends with all nodes running."""

import functools
import signal
import time
from collections.abc import Callable

from ..admin import partitions, require, until
from ..checks import Arrival, Promise
from ..client import LEDGER_REPLICAS
from ..faults import hosts, link
from ..nodes import Node, kill_together
from . import schedulers
from .ledger import HOLDING_REPLICAS, MAX_DELAY_S
from .stage import HOLDING, TARGET, ScheduleStage

SCHEDULER_GROUP = "__corelog_scheduler"
# After a near jump ahead some records must still wait. A far one stays below the hour that a
# timestamp may be ahead of a broker.
NEAR_S, FAR_S = MAX_DELAY_S // 2, 600
MEETINGS = 3


def lose(end: Callable[[Node], None], stage: ScheduleStage, node: Node) -> None:
    end(node)
    stage.schedule.await_progress()
    stage.note(f"records arrive without {node}")
    node.start()


def kill_all(stage: ScheduleStage, _: Node) -> None:
    kill_together(stage.cluster.brokers)
    stage.cluster.start_all(stage.cluster.brokers)


def await_successors(stage: ScheduleStage, node: Node) -> None:
    """Until the others have led for so long that the node's waiting records are due."""
    other = next(one for one in stage.cluster.brokers if one is not node)
    until(lambda: require(
        all(one.leader not in (-1, node.id) for one in partitions(other, HOLDING)),
        f"{node} has no successors"))
    time.sleep(MAX_DELAY_S)


def pause(stage: ScheduleStage, node: Node) -> None:
    """The node's scheduler runs on."""
    stage.expect_errors(node, r"asks to be fenced.*disk\.hang\.timeout\.ms")
    node.send(signal.SIGSTOP)
    await_successors(stage, node)
    node.send(signal.SIGCONT)


def partition(stage: ScheduleStage, node: Node) -> None:
    """Clients still reach the node."""
    link(node).cut(hosts(stage.cluster.nodes, node))
    await_successors(stage, node)
    link(node).heal()


def jump(seconds: int, stage: ScheduleStage, node: Node) -> None:
    """The node's scheduler must go on sending, by the wrong clock and then by the right one."""
    def is_by_wrong_clock(arrival: Arrival, promise: Promise) -> bool:
        """On a busy machine a record may take longer than a near jump, which then hides."""
        assert arrival.stamp is not None
        if abs(seconds) < FAR_S:
            return True
        return arrival.stamp > arrival.read if seconds > 0 else arrival.stamp < promise.written

    def has_waited(_: Arrival, promise: Promise) -> bool:
        return promise.due > promise.written + 1000

    led = [one.index for one in partitions(node, HOLDING) if one.leader == node.id]
    assert led, f"{node} leads no partition of {HOLDING}"
    with stage.cluster.jumped(node, seconds):
        stage.schedule.await_arrivals("records by the wrong clock", led, is_by_wrong_clock)
        time.sleep(NEAR_S)
    stage.note(f"the clock of {node} is right again")
    stage.schedule.await_arrivals("records that have waited", led, has_waited)


def kill_scheduler(stage: ScheduleStage, node: Node) -> None:
    with schedulers.replaced(stage, node):
        pass


def lead(stage: ScheduleStage, topic: str, replicas: list[tuple[int, ...]]) -> None:
    stage.admin.reassign(topic, replicas)
    stage.admin.settle()


def meet(stage: ScheduleStage, node: Node) -> bool:
    """Whether the stopped scheduler has lived to meet its successor."""
    def progress() -> int:
        return stage.admin.committed(SCHEDULER_GROUP, HOLDING, [0])[0]

    first, *others = HOLDING_REPLICAS
    assert first[0] == node.id, f"the scheduler of {node} would end without its only partition"
    with schedulers.stopped(stage, node, signal.SIGCONT) as pid:
        lead(stage, HOLDING, [(*first[1:], first[0]), *others])
        # The target may show nothing: the stopped scheduler may have another transaction open.
        before = progress()
        until(lambda: require(progress() > before, "the new leader's scheduler sends nothing"))
    stage.schedule.await_progress()
    has_lived = until(lambda: schedulers.find(node)) == pid
    lead(stage, HOLDING, list(HOLDING_REPLICAS))
    return has_lived


def two_schedulers(stage: ScheduleStage, node: Node) -> None:
    """On a busy machine the node may end the silent scheduler first."""
    assert any(meet(stage, node) for _ in range(MEETINGS)), "no stopped scheduler has lived on"


def move_queue(stage: ScheduleStage, _: Node) -> None:
    """Unlike a failover this is shorter than a pause, so a leader that forgets pauses shows."""
    for replicas in ([ids[::-1] for ids in LEDGER_REPLICAS], list(LEDGER_REPLICAS)):
        lead(stage, TARGET, replicas)
        stage.queue.await_progress()


OF_EACH_NODE: dict[str, Callable[[ScheduleStage, Node], None]] = {
    "kill": functools.partial(lose, Node.kill), "stop": functools.partial(lose, Node.stop),
    "pause": pause, "partition": partition, "kill-scheduler": kill_scheduler,
    "ahead": functools.partial(jump, NEAR_S), "far-ahead": functools.partial(jump, FAR_S),
    "behind": functools.partial(jump, -NEAR_S), "far-behind": functools.partial(jump, -FAR_S)}
OF_BROKER_1 = {"kill-all": kill_all, "two-schedulers": two_schedulers, "move-queue": move_queue}
# Each fault, with the id of each broker that it can meet.
ALL = [*((fault, broker) for fault in OF_EACH_NODE for broker in (1, 2, 3)),
       *((fault, 1) for fault in OF_BROKER_1)]


def inflict(stage: ScheduleStage, fault: str, broker: int) -> None:
    stage.admin.settle()
    stage.schedule.await_progress()
    time.sleep(stage.chance.random() / 2)
    node = stage.cluster.broker(broker)
    stage.note(f"{fault}: {node}")
    stage.queue.may_deliver_stale = fault in ("pause", "partition")
    (OF_EACH_NODE | OF_BROKER_1)[fault](stage, node)
