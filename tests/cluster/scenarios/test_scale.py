"""The fencing of a broker with 50,000 partitions. It needs a release build."""

import time

from tests.clients.suite.report import say

from ..admin import await_leaders, total
from ..plans import staged
from ..stage import Stage

TOPICS, PARTITIONS = 10, 5_000
# A step with too much work stalls in every round; one that the machine has slowed down does not.
ROUNDS = 3


@staged("scale", "combined", is_checked=False, is_loaded=False, is_isolated=False, settings={},
        corelog_settings={"memory.per.core": "1GiB", "replica.lag.time.max.ms": 30_000,
                          "replica.socket.timeout.ms": 30_000})
def test_fencing(stage: Stage) -> None:
    """Broker 1 leads every partition, and the other two follow half each."""
    victim, *others = stage.cluster.brokers
    count, stalled = TOPICS * PARTITIONS, 0
    for number in range(TOPICS):
        stage.admin.create(f"large-{number}", [(1, 2 + n % 2) for n in range(PARTITIONS)])
    for _ in range(ROUNDS):
        await_leaders(others, 0, 0)
        await_leaders([victim], count, 0)
        before = [total(node, "corelog_shard_stalls_total") for node in others]
        started = time.monotonic()
        victim.kill()
        await_leaders(others, count, count)
        took = time.monotonic() - started
        # Replaced images are freed after two seconds.
        time.sleep(3)
        after = [total(node, "corelog_shard_stalls_total") for node in others]
        say(f"{count} leaderships moved within {took:.1f} s; stalls {before} before, {after} after")
        if after == before:
            return
        stalled += 1
        victim.start()
    raise AssertionError(f"a shard has stalled in each of {stalled} rounds; its log names the step")
