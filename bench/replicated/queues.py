"""The report's loads of share groups, on one node."""

from statistics import geometric_mean

from .matrix import scenario
from .parts import QUEUES, RECORDS
from .runner import Runner
from .scenarios import readings_of
from .standing import Standing, Values

WORK_S = 5
# A smaller backlog would end before every worker has had a record.
MIN_BACKLOG = 100_000_000


def accept(node: Standing, name: str, filled: set[tuple[str, str]]) -> Values:
    """A new group works on the load's backlog, which its first run produces."""
    words = scenario(name).split()
    size, partitions = (words.index(flag) + 1 for flag in ("--fill", "--partitions"))
    if (node.system, name) in filled:
        words[size] = "1"
    else:
        node.create(name, int(words[partitions]))
        filled.add((node.system, name))
        words[size] = words[size] if node.scale >= 1 else str(MIN_BACKLOG)
    report = node.run(name, " ".join(words), *node.lasting(WORK_S))
    return {RECORDS: readings_of(report)["accepted"]}


def measure_queues(runner: Runner, names: list[str]) -> None:
    filled: set[tuple[str, str]] = set()

    def warming_pass(node: Standing) -> float:
        return geometric_mean(accept(node, name, filled)[RECORDS] for name in names)

    with runner.all_standing(QUEUES, warming_pass) as all_nodes:
        for node in all_nodes:
            if not node.cluster.is_kafka:
                warming_pass(node)
                node.settle()
        for nodes in runner.rounds(all_nodes):
            for name in names:
                for node in nodes:
                    with runner.attempt(f"{name}, {node.system}"):
                        values = accept(node, name, filled)
                        runner.record_values(f"{name}/{QUEUES}", node.system, values)
