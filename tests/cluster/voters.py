"""What the tests do to Corelog's voters, and what they require of them."""

import contextlib
import random
import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

from . import checks
from .admin import PATIENCE_S, require, until
from .metadata import MetadataLog
from .nodes import CorelogNode, Node, scrape
from .security import ADMIN
from .stage import Stage

ADD_VOTER = re.compile("`corelog (cluster add-voter [^`]*)`")
UNCLEAN_METRIC = "kafka_controller_controllerstats_uncleanleaderelections_total"
# The error of a node that finds its quorum directory damaged.
DAMAGE = "quorum directory .* is damaged"


def standby(stage: Stage) -> Node:
    """A voter that does not lead the quorum."""
    leader = stage.admin.active_controller()
    return stage.chance.choice([node for node in stage.cluster.voters if node is not leader])


def rejoin(stage: Stage, node: Node, former: object) -> None:
    """Runs the command that the node's log prints, which must replace its `former` identity."""
    def printed() -> str:
        node.check_running()
        commands = ADD_VOTER.findall(node.output())
        require(commands, f"{node} prints no command")
        return str(commands[-1])

    assert isinstance(node, CorelogNode)
    command = until(printed)
    assert stage.admin.identities()[node.id] == former, f"{node} has made itself a voter"
    if security := stage.cluster.security:
        command += f" --command-config {shlex.quote(str(security.properties(ADMIN)))}"
    stage.note(f"corelog {command}")
    done = subprocess.run([node.binary, *shlex.split(command)], text=True, capture_output=True,
                          check=False, timeout=PATIENCE_S)
    assert done.returncode == 0, f"corelog {command}: {done.stderr}"
    assert stage.admin.identities()[node.id] != former, f"{node} votes as its former self"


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
    """Waits until a node that has just started asks to be added, or has caught up as a voter."""
    def attempt() -> bool:
        node.check_running()
        if ADD_VOTER.search(node.output()):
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
def recovering_cleanly(stage: Stage) -> Iterator[None]:
    """Afterwards the voters are the same and have caught up, and no election was unclean."""
    log = MetadataLog(stage.admin)
    identities, processes = stage.admin.identities(), [one.process for one in stage.cluster.nodes]
    counted = counted_unclean_elections(stage)
    yield
    for node in stage.cluster.controllers:
        assert not ADD_VOTER.search(node.output()), f"{node} has lost its quorum directory"
    stage.admin.await_voters()
    assert stage.admin.identities() == identities, "the voters have changed"
    stage.admin.settle()
    log.read()
    has_restarted = stage.cluster.controllers[0].process not in processes
    checks.check_elections(
        log.unclean_elections, counted_unclean_elections(stage) - (0 if has_restarted else counted))
