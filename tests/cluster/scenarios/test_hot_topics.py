"""A fourth broker joins three that have two hot but small topics."""

import collections
import contextlib
import time
from collections.abc import Iterator
from functools import partial
from typing import Any

from .. import replicas
from ..admin import NotYet, partitions, require, until
from ..client import SPREAD_REPLICAS, Client
from ..commands import ask, await_finding, await_health, corelog, expect_refusal
from ..nodes import scrape
from ..plans import staged
from ..stage import Stage
from ..workload import Ledger

HOT = ("hot-a", "hot-b")
HOT_BYTES, COLD_BYTES = 250_000, 900_000
QUICK_ROUND_MS, ROUND_MS = 200, 500
STEADY_ROUNDS = 150
SETTLING_S = 300

joining = partial(staged, is_loaded=False, is_isolated=False)


class Small(Ledger):
    """Keeps its topic small."""

    def step(self) -> None:
        if len(self.producer) < 3000:
            self.send(10)
        self.producer.poll(0)


class Readers(Client):
    """Reads the hot partitions in turn from their start, so that their leaders have equal loads."""

    pause_s = 0.05

    def step(self) -> None:
        with contextlib.suppress(NotYet):
            for one in partitions(self.cluster.broker(1)):
                if one.topic in HOT and one.leader >= 0:
                    replicas.fetch(self.cluster.broker(one.leader), one, 0)
            self.progress += 1


@contextlib.contextmanager
def hot_topics(stage: Stage, is_heavy: bool = True) -> Iterator[None]:
    """Each of the three brokers leads two of their partitions. No record may be lost.

    If `is_heavy`, consumers make them hot beyond the planner's floor, beside a larger topic that is
    idle. So even bytes and counts are not enough. A busy machine may not reach that floor.
    """
    round_ms = ROUND_MS if is_heavy else QUICK_ROUND_MS
    corelog(stage, f"config set broker all autopilot.interval.ms={round_ms}")
    ledgers = [Small(stage.cluster, topic, len(SPREAD_REPLICAS)) for topic in HOT]
    clients: list[Client] = [*ledgers]
    try:
        for ledger in ledgers:
            stage.admin.create(ledger.topic, SPREAD_REPLICAS, min_insync_replicas=2)
            ledger.send(HOT_BYTES)
        if is_heavy:
            stage.admin.create("cold", SPREAD_REPLICAS * 6, min_insync_replicas=2)
            ledgers.append(Ledger(stage.cluster, "cold", len(SPREAD_REPLICAS) * 6))
            ledgers[-1].send(COLD_BYTES)
            ledgers[-1].finish()
            clients.append(Readers(stage.cluster, "readers"))
        for client in clients:
            client.start()
        until(lambda: require_loads(stage, 3))
        yield
        for client in clients:
            client.await_progress()
        corelog(stage, "cluster autopilot pause")
        until(lambda: require(ask(stage, "cluster status")["reassigning"] == 0, "replicas move"))
        for ledger in ledgers:
            ledger.finish()
            ledger.check(stage.admin)
    finally:
        for client in clients:
            client.over.set()


def require_loads(stage: Stage, count: int) -> None:
    brokers = ask(stage, "cluster autopilot")["brokers"]
    require(all(one["report_age_ms"] is not None for one in brokers), f"no report in {brokers}")
    require(sum(bool(one["leader_load"]) for one in brokers) == count, f"the loads are {brokers}")


def layout(stage: Stage) -> dict[str, tuple[int, tuple[int, ...]]]:
    found = until(lambda: partitions(stage.cluster.broker(1)))
    return {str(one): (one.leader, one.replicas) for one in found if one.topic in HOT}


def require_even(stage: Stage) -> None:
    placed = layout(stage).values()
    require(all(len(ids) == 3 for _, ids in placed), f"replicas move: {placed}")
    leaders = collections.Counter(leader for leader, _ in placed)
    require(sorted(leaders.values()) == [1, 1, 2, 2], f"the hot partitions are {placed}")


def await_line(stage: Stage, stance: str) -> Any:
    def attempt() -> Any:
        page = ask(stage, "cluster autopilot", stage.cluster.brokers[-1])
        found = [one for one in page["lines"] if one["stance"] == stance]
        require(found, f"the autopilot {stance} nothing: {page}")
        stage.note(corelog(stage, "cluster autopilot"))
        return found[0]

    return until(attempt, pause_s=0.5)


def moves(stage: Stage) -> float:
    metrics = scrape(stage.admin.active_controller()).items()
    return sum(value for name, value in metrics if name.startswith("corelog_autopilot_moves_total"))


def require_rest(stage: Stage, rounds: int) -> None:
    before = moves(stage)
    time.sleep(rounds * ROUND_MS / 1000)
    require(moves(stage) == before, "replicas move")


def join(stage: Stage) -> None:
    stage.cluster.add_broker("corelog").start()
    stage.note("the fourth broker runs")


@joining("hot-on", "combined", quick=True)
def test_a_new_broker_gets_its_share_by_itself(stage: Stage) -> None:
    with hot_topics(stage, is_heavy=False):
        epoch = stage.admin.quorum().leader_epoch
        join(stage)
        until(lambda: require_even(stage), SETTLING_S)
        # A new active controller has a history of its own.
        until(lambda: require(stage.admin.quorum().leader_epoch != epoch or any(
            one["stance"] == "did" for one in ask(stage, "cluster autopilot")["lines"]), "no line"))
        metrics = scrape(stage.admin.active_controller())
        assert metrics["corelog_autopilot_mode{mode=on}"] == 1


@joining("hot-heavy", "combined")
def test_hot_leaders_even_out_and_a_steady_load_moves_nothing(stage: Stage) -> None:
    with hot_topics(stage):
        join(stage)
        until(lambda: require_even(stage), SETTLING_S)
        until(lambda: require_rest(stage, STEADY_ROUNDS // 3), SETTLING_S)
        stage.note(corelog(stage, "cluster autopilot --rows 200"))
        settled = moves(stage)
        time.sleep(STEADY_ROUNDS * ROUND_MS / 1000)
        assert moves(stage) == settled > 0
        require_even(stage)


@joining("hot-paused", "combined")
def test_a_paused_autopilot_advises_until_it_is_resumed(stage: Stage) -> None:
    assert ask(stage, "cluster autopilot pause") == {"mode": "advise", "previous_mode": "on"}
    with hot_topics(stage, is_heavy=False):
        before = layout(stage)
        join(stage)
        await_line(stage, "advises")
        await_finding(stage, "autopilot_paused", remedy="corelog cluster autopilot resume")
        await_health(stage)
        assert (layout(stage), moves(stage)) == (before, 0)
        corelog(stage, "cluster autopilot resume", stage.cluster.broker(4))
        until(lambda: require_even(stage))


@joining("hot-balance", "combined", "corelog")
def test_balance_evens_out_hot_leaders(stage: Stage) -> None:
    """Under Apache's controllers, the command runs the planner for the advice."""
    corelog(stage, "cluster autopilot pause")
    if not stage.cluster.has_own_controllers:
        expect_refusal(stage, "cluster autopilot resume", "has no autopilot")
    with hot_topics(stage):
        join(stage)
        await_line(stage, "advises")
        until(lambda: require_loads(stage, 3))
        stage.note(corelog(stage, "cluster balance"))
        until(lambda: require_even(stage))
        until(lambda: require_loads(stage, 4))
        until(lambda: require(not ask(stage, "cluster balance --dry-run")["moves"], "it moves on"))
