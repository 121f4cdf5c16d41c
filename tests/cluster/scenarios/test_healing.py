"""A cluster that heals by itself under the workload. No command is typed after a fault."""

import os
import subprocess
from collections.abc import Sequence

from tests.cluster.ports import free_port

from ..admin import ask, partitions, require, until
from ..commands import await_finding, await_health, command, corelog
from ..launch import Cluster
from ..nodes import CorelogNode, Node, scrape
from ..plans import staged
from ..stage import Stage
from ..watch import ask_status

ROUNDS = "autopilot.interval.ms=500 autopilot.replace.after.ms=8000"
BULK, BULK_PARTITIONS = "bulk", 8
# At this rate no partition of that topic is copied while a test runs.
CRAWL = 100


class FourNodes(Cluster):
    """Three voters, and a broker that with `has_spare` is a controller too."""

    def __init__(self, *arguments, has_spare: bool = False, **named) -> None:
        super().__init__(*arguments, **named)
        self.has_spare = has_spare

    def start(self) -> None:
        super().start()
        fourth, voters = self.new_broker("corelog"), self.broker(1).settings
        if self.has_spare:
            fourth.controller_port = free_port()
            self.controllers.append(fourth)
            self.non_voters.add(fourth)
        self.configure(fourth)
        fourth.settings["controller.quorum.voters"] = voters["controller.quorum.voters"]
        fourth.start()


def healing(name: str, **arguments):
    return staged(name, "combined", make=FourNodes, is_isolated=False, **arguments)


def fill(stage: Stage) -> None:
    """Gives the first three brokers a topic with 400 kB in each partition, in four batches."""
    order = [1, 2, 3] * BULK_PARTITIONS
    stage.admin.create(BULK, [order[at:at + 3] for at in range(BULK_PARTITIONS)])
    for index in list(range(BULK_PARTITIONS)) * 4:
        records = "".join(f"{os.urandom(500).hex()}\n" for _ in range(100))
        corelog(stage, f"produce {BULK} --partition {index}", given=records)


def moving(stage: Stage) -> list[str]:
    response = ask(stage.admin.any_broker(), "ListPartitionReassignments", 0, timeout_ms=8000,
                   topics=None)
    require(response.error_code == 0, str(response))
    return [one.name for one in response.topics]


def bury(stage: Stage, node: Node, configs: str = "") -> None:
    """The node dies for good. Its log is checked first, since the stage then forgets it."""
    stage.check_logs()
    corelog(stage, f"config set broker all {ROUNDS} {configs}")
    node.kill()
    stage.cluster.brokers = [one for one in stage.cluster.brokers if one is not node]


def await_rebuild(stage: Stage, dead: Node) -> None:
    def attempt() -> None:
        for broker in stage.admin.running():
            for one in partitions(broker):
                is_whole = len(one.replicas) == 3 and one.isr == set(one.replicas)
                require(is_whole and dead.id not in one.replicas, f"at {broker}, {one.describe()}")

    until(attempt)


def await_voters(stage: Stage, expected: Sequence[int]) -> None:
    until(lambda: require(sorted(stage.admin.identities()) == list(expected), "other voters"))


def tolerated_failures(stage: Stage) -> float:
    found = scrape(stage.admin.active_controller()).get("corelog_quorum_tolerated_failures")
    require(found is not None, "the active controller has not looked at the voters yet")
    return found


def check_records(stage: Stage, before: str) -> None:
    assert sorted(corelog(stage, f"consume {BULK}").split()) == sorted(before.split())


def check_workload(stage: Stage) -> None:
    """The checks of a stage, but for that of its voters."""
    stage.workload.check_metadata()
    stage.workload.await_progress()
    stage.workload.check()
    stage.check_logs()


@healing("healing-spare", quick=True, is_light=True, has_spare=True)
def test_a_spare_takes_the_replicas_and_the_vote_of_a_dead_node(stage: Stage) -> None:
    """The dead node has led the ledger."""
    dead = stage.cluster.broker(1)
    bury(stage, dead)
    await_rebuild(stage, dead)
    await_voters(stage, [2, 3, 4])
    stage.cluster.controllers = list(stage.cluster.brokers)
    stage.cluster.non_voters.clear()
    until(lambda: require(tolerated_failures(stage) == 1, "no voter may fail"))


@healing("healing-alone", is_checked=False)
def test_without_a_spare_the_replicas_are_rebuilt_and_status_warns(stage: Stage) -> None:
    """The active controller dies, with all its coordinators."""
    dead = stage.admin.active_controller()
    bury(stage, dead)
    await_rebuild(stage, dead)
    await_finding(stage, "voter_silent", "no spare controller runs; no further voter may fail")
    until(lambda: require(tolerated_failures(stage) == 0, "a voter may fail"))
    kinds = {one["kind"] for one in ask_status(stage.cluster)[1]}
    assert not kinds & {"under_replicated", "under_min_isr", "offline", "voter_not_replaced"}, kinds
    check_workload(stage)
    # What an operator would do next must not look like a cure.
    corelog(stage, f"cluster decommission {dead.id}")
    await_finding(stage, "two_voters", "no further voter may fail")


@healing("healing-failover", has_spare=True)
def test_a_rebuild_outlasts_a_failover_of_the_controller(stage: Stage) -> None:
    fill(stage)
    before = corelog(stage, f"consume {BULK}")
    dead = next(one for one in stage.cluster.voters if one is not stage.admin.active_controller())
    bury(stage, dead, f"autopilot.copy.rate={CRAWL}")
    until(lambda: require(BULK in moving(stage), "nothing is rebuilt"))
    await_voters(stage, [one.id for one in stage.cluster.brokers])
    stage.cluster.controllers = list(stage.cluster.brokers)
    stage.cluster.non_voters.clear()
    active = stage.admin.active_controller()
    active.kill()
    active.start()
    until(lambda: require(BULK in moving(stage), "the rebuild has stopped"))
    # This only ends the test's own brake.
    corelog(stage, "config set broker all --unset autopilot.copy.rate")
    await_rebuild(stage, dead)
    check_records(stage, before)
    lines = [line for node in stage.cluster.brokers if isinstance(node, CorelogNode)
             for line in node.log.read_text().splitlines() if "autopilot: added the spare" in line]
    assert len(lines) <= 1, lines


@healing("healing-throttle", is_light=True)
def test_a_dead_balance_leaves_no_throttle(stage: Stage) -> None:
    """Its moves end at their rate, and the next ones have none."""
    fill(stage)
    before = corelog(stage, f"consume {BULK}")
    first = stage.cluster.broker(1)
    with subprocess.Popen(command(stage, "cluster balance --throttle 200KiB", first),
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as balance:
        try:
            until(lambda: require(BULK in moving(stage), "nothing moves"), pause_s=0.05)
        finally:
            balance.kill()
    first.kill()
    first.start()
    until(lambda: require(not moving(stage), "the moves go on"))
    assert any(4 in one.replicas for one in until(lambda: partitions(first, BULK)))
    for of in ("broker all", f"topic {BULK}"):
        assert "throttle" not in corelog(stage, f"config get {of}")
    await_health(stage)
    assert not [one for one in ask_status(stage.cluster)[1] if "throttle" in one["kind"]]
    check_records(stage, before)
