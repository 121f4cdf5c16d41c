"""What the tests do to Corelog's voters, and what they require of them."""

import contextlib
import random
import re
from collections.abc import Iterator
from pathlib import Path

from . import checks
from .admin import require, until
from .metadata import MetadataLog
from .nodes import CorelogNode, Node, scrape
from .stage import Stage

NEW_IDENTITY = re.compile("starts with a new identity")
UNCLEAN_METRIC = "kafka_controller_controllerstats_uncleanleaderelections_total"
# The error of a node that finds its quorum directory damaged.
DAMAGE = "quorum directory .* is damaged"


def standby(stage: Stage) -> Node:
    """A voter that does not lead the quorum."""
    leader = stage.admin.active_controller()
    return stage.chance.choice([node for node in stage.cluster.voters if node is not leader])


def rejoin(stage: Stage, node: Node, former: object) -> None:
    """The node must replace its `former` identity by itself."""
    def attempt() -> None:
        node.check_running()
        require(stage.admin.identities()[node.id] != former, f"{node} is no voter again")

    until(attempt)


def damage_byte(node: Node, chance: random.Random) -> tuple[Path, int]:
    """Changes a byte in the stopped node's quorum directory, but no zero: most space is unused."""
    files = sorted(path for path in (node.data / "quorum").iterdir() if path.stat().st_size)
    newest = max(files, key=lambda path: path.stat().st_mtime)
    path = chance.choice((newest, chance.choice(files)))
    data = bytearray(path.read_bytes())
    position = chance.choice([at for at, byte in enumerate(data) if byte])
    data[position] ^= chance.randrange(1, 256)
    path.write_bytes(data)
    return path, position


def is_replaced(stage: Stage, node: Node) -> bool:
    """Waits until a node that has just started has a new identity, or has caught up."""
    def attempt() -> bool:
        node.check_running()
        if NEW_IDENTITY.search(node.output()):
            return True
        ends = {one.replica_id: one.log_end_offset for one in stage.admin.quorum().current_voters}
        require(ends[node.id] > committed, f"{node} has log end offset {ends[node.id]}")
        return False

    committed = stage.admin.quorum().high_watermark
    return until(attempt)


def counted_unclean_elections(stage: Stage) -> float:
    """By the metrics of Corelog's running controllers, since their starts."""
    nodes = [node for node in stage.cluster.controllers if isinstance(node, CorelogNode)]
    return sum(scrape(node)[UNCLEAN_METRIC] for node in nodes if node.is_running)


@contextlib.contextmanager
def recovering_cleanly(stage: Stage, checks_elections: bool = True) -> Iterator[None]:
    """Afterwards the voters are the same and have caught up, and no election was unclean."""
    log = MetadataLog(stage.admin)
    identities, processes = stage.admin.identities(), [one.process for one in stage.cluster.nodes]
    counted = counted_unclean_elections(stage)
    yield
    for node in stage.cluster.controllers:
        assert not NEW_IDENTITY.search(node.output()), f"{node} has lost its quorum directory"
    stage.admin.await_voters()
    assert stage.admin.identities() == identities, "the voters have changed"
    stage.admin.settle()
    if not checks_elections:
        return
    log.read()
    has_restarted = stage.cluster.controllers[0].process not in processes
    checks.check_elections(
        log.unclean_elections, counted_unclean_elections(stage) - (0 if has_restarted else counted))
