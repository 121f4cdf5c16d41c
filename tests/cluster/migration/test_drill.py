"""The rounds of the drill."""

import functools
from typing import Any

from tests.clients.suite.report import Report, say

from ..launch import COMBINED
from ..nodes import USUAL_KAFKA, CorelogNode
from ..stage import Options, Stage
from . import zookeeper
from .controllers import Handover
from .site import Site, install_old_kafka
from .steps import Operator

# The arguments of the site, and whether the round has faults.
ROUNDS: dict[str, tuple[dict[str, Any], bool]] = {
    "dynamic": ({}, False),
    "combined": ({"is_static": True, "controller_kind": COMBINED}, False),
    "faults-dynamic": ({}, True),
    "faults-static": ({"is_static": True}, True),
    "faults-combined": ({"controller_kind": COMBINED}, True),
    "kafka-4.3": ({"is_static": True, "controller_kind": COMBINED, "kafka": USUAL_KAFKA}, False),
    "kafka-3.9": ({"is_static": True, "is_old": True, "kafka": USUAL_KAFKA}, False),
}
ZOOKEEPER = "migration/kafka-3.9/zookeeper"


def drill(has_faults: bool, stage: Stage) -> None:
    operator = Operator(stage, has_faults)
    operator.replace_brokers("corelog")
    if not operator.site.is_old:
        Handover(operator, "corelog").run()
        assert all(isinstance(node, CorelogNode) for node in operator.site.nodes)
        Handover(operator, "kafka").run()
    operator.replace_brokers("java")
    assert not any(isinstance(node, CorelogNode) for node in operator.site.nodes)
    assert not operator.faults and not operator.missed, "a fault did not happen"
    say(operator.applications.finish())


def from_corelog(stage: Stage) -> None:
    """A cluster that began as Corelog's goes to Kafka. Java brokers see both directions."""
    operator = Operator(stage, has_faults=False)
    operator.replace_brokers("java")
    for to in ("kafka", "corelog"):
        handover = Handover(operator, to)
        handover.run_and_undo()
        handover.run()
    say(operator.applications.finish())


def install(only: str) -> None:
    if only in "migration/kafka-3.9/drill" or only in ZOOKEEPER:
        install_old_kafka()


def run(report: Report, options: Options, kafka: str) -> None:
    report.test(ZOOKEEPER, functools.partial(zookeeper.check, options))
    staged = functools.partial(Stage, report, options, make=Site, is_loaded=False,
                               is_isolated=False, settings={}, controllers=3, kafka=kafka)
    for name, (arguments, has_faults) in ROUNDS.items():
        with staged(f"migration/{name}", **arguments) as stage:
            stage.test("drill", functools.partial(drill, has_faults), is_checked=False)
    with staged("migration/from-corelog", kind="corelog", controller_kind=COMBINED,
                is_static=True) as stage:
        stage.test("drill", from_corelog, is_checked=False)
