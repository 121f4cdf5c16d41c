"""Small topics whose segments a test damages, and the replicas repair."""

from ..nodes import Node
from ..records import await_write, expect_numbers, send_all
from ..stage import Stage

SETTINGS = {"log.comparison.timeout.ms": 2000, "log.scrub.period.ms": 5000}
RECORDS = 3


def create(stage: Stage, topic: str, *nodes: Node) -> None:
    """Each record has a segment of its own."""
    stage.admin.create(topic, [[node.id for node in nodes]], segment_ms=1, min_insync_replicas=2)
    for number in range(RECORDS):
        send_all(stage, topic, range(number, number + 1))


def expect_service(stage: Stage, topic: str, first: int = 0) -> None:
    """Every replica serves the records from `first` on, and a new one."""
    await_write(stage, topic, RECORDS)
    expect_numbers(stage, topic, list(range(first, RECORDS + 1)))
    stage.admin.delete(topic)
