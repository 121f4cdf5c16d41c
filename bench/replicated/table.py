"""The results as a Markdown table."""

from dataclasses import dataclass
from statistics import fmean, median

from .failover import FAILURES, HANDOVER_GOAL_MS, HANDOVERS, ROLLING
from .many_topics import GROWTH, GROWTH_GOAL, MANY_TOPICS
from .scenarios import (
    CPU_PER_GB,
    DISTURBANCES,
    DRIFT,
    EMPTY,
    FIRST_RECORD,
    IDLE,
    IDLE_CPU,
    IDLE_RESIDENT,
    IN_FLIGHT,
    LONGEST_WAIT,
    OF_BOUND,
    SATURATION,
    SCENARIOS,
    START,
    STEAL,
    TITLES,
    Readings,
)
from .systems import SYSTEMS

# Upper limits for each value of Corelog. Those of IDLE hold for GOAL_PARTITIONS replicas.
GOALS = {(IDLE, IDLE_CPU): 5, (IDLE, IDLE_RESIDENT): 300, (EMPTY, IDLE_RESIDENT): 60} | {
    (SATURATION, metric): 0 for metric in DISTURBANCES} | {
    (name, LONGEST_WAIT): HANDOVER_GOAL_MS for name in HANDOVERS} | {
    (MANY_TOPICS, GROWTH): GROWTH_GOAL}
GOAL_PARTITIONS = 10_000
# Upper limits for Corelog ÷ Kafka.
RATIO_GOALS = {(name, LONGEST_WAIT): failure.goal for name, failure in FAILURES.items()} | {
    (ROLLING, LONGEST_WAIT): 1, (START, FIRST_RECORD): 0.1, ("bulk", CPU_PER_GB): 0.4,
    ("java-batches", "answer p99, ms"): 1}
# Lower limits for Corelog ÷ Kafka, and the share of the durable bound that suffices instead.
RATE_GOALS: dict[tuple[str, str], tuple[float, float | None]] = {
    ("bulk", "MB/s"): (1.5, 0.8), ("small", "requests/s"): (5, None),
    ("java-batches", "records/s"): (1.2, None)}


@dataclass(frozen=True)
class Result:
    scenario: str
    system: str
    round: int
    readings: Readings


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def cell(rounds: dict[int, list[float]]) -> str:
    return "; ".join(" / ".join(map(number, values)) for values in rounds.values())


def ratio(corelog: dict[int, list[float]], kafka: dict[int, list[float]]) -> float | None:
    """The median over the rounds that measured both systems."""
    ratios = [fmean(corelog[n]) / fmean(kafka[n]) for n in corelog if any(kafka.get(n, []))]
    return median(ratios) if ratios else None


def goal(row: tuple[str, str], corelog: dict[int, list[float]], quotient: float | None,
         bound_shares: list[float]) -> str:
    if row in GOALS and corelog:
        limit, is_met = f"{GOALS[row]}", median(map(max, corelog.values())) <= GOALS[row]
    elif row in RATIO_GOALS and quotient is not None:
        limit, is_met = f"{RATIO_GOALS[row]} ×", quotient <= RATIO_GOALS[row]
    elif row in RATE_GOALS and quotient is not None:
        factor, share = RATE_GOALS[row]
        limit, is_met = f"at least {factor} ×", quotient >= factor
        if share is not None and bound_shares:
            limit += f", or {share} of the durable bound"
            is_met |= median(bound_shares) >= share
    else:
        return ""
    return f"{limit}: {'met' if is_met else '**missed**'}"


def table(results: list[Result], idle_partitions: int) -> str:
    lines = ["| Workload | Corelog | Kafka | Corelog ÷ Kafka | Goal |", "|---|---|---|---|---|"]
    for scenario in SCENARIOS:
        own = [result for result in results if result.scenario == scenario]
        title = TITLES.get(scenario, f"{idle_partitions:,} idle partitions")
        has_goals = scenario != IDLE or idle_partitions == GOAL_PARTITIONS
        metrics = dict.fromkeys(metric for result in own for metric in result.readings)
        bound_shares = [share for result in own for share in result.readings.get(OF_BOUND, [])]
        for row, metric in enumerate(metrics):
            corelog, kafka = (
                {result.round: result.readings[metric] for result in own
                 if result.system == system and metric in result.readings}
                for system in SYSTEMS)
            quotient = None if metric in (STEAL, DRIFT, IN_FLIGHT) else ratio(corelog, kafka)
            cells = [
                f"… {metric}" if row else f"{title}, {metric}", cell(corelog), cell(kafka),
                "" if quotient is None else number(quotient),
                goal((scenario, metric), corelog, quotient, bound_shares) if has_goals else ""]
            lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)
