"""The rounds of the drill."""

from typing import Any

import pytest

from tests.clients.suite.report import say

from ..launch import COMBINED
from ..nodes import NEWEST_KAFKA, USUAL_KAFKA, CorelogNode
from ..plans import Plan, on
from ..stage import Stage
from .controllers import Handover
from .site import Site, install_old_kafka
from .steps import Operator

SITE = {"make": Site, "is_loaded": False, "is_isolated": False, "settings": {}, "controllers": 3,
        "kafka": NEWEST_KAFKA}
ROUNDS: dict[str, dict[str, Any]] = {
    "dynamic": {},
    "combined": {"is_static": True, "controller_kind": COMBINED},
    "faults-dynamic": {},
    "faults-static": {"is_static": True},
    "faults-combined": {"controller_kind": COMBINED},
    "kafka-4.3": {"is_static": True, "controller_kind": COMBINED, "kafka": USUAL_KAFKA},
    "kafka-3.9": {"is_static": True, "is_old": True, "kafka": USUAL_KAFKA},
}
PLANS = [Plan(f"drill-{name}", SITE | one, needs=[install_old_kafka] if "is_old" in one else [])
         for name, one in ROUNDS.items()]


@on(*PLANS)
@pytest.mark.unchecked
def test_drill(stage: Stage) -> None:
    operator = Operator(stage, has_faults="faults" in stage.name)
    operator.replace_brokers("corelog")
    if not operator.site.is_old:
        Handover(operator, "corelog").run()
        assert all(isinstance(node, CorelogNode) for node in operator.site.nodes)
        Handover(operator, "kafka").run()
    operator.replace_brokers("java")
    assert not any(isinstance(node, CorelogNode) for node in operator.site.nodes)
    assert not operator.faults and not operator.missed, "a fault did not happen"
    say(operator.applications.finish())


@on(Plan("from-corelog",
         SITE | {"kind": "corelog", "controller_kind": COMBINED, "is_static": True}))
@pytest.mark.unchecked
def test_from_corelog(stage: Stage) -> None:
    """A cluster that began as Corelog's goes to Kafka. Java brokers see both directions."""
    operator = Operator(stage, has_faults=False)
    operator.replace_brokers("java")
    for to in ("kafka", "corelog"):
        handover = Handover(operator, to)
        handover.run_and_undo()
        handover.run()
    say(operator.applications.finish())
