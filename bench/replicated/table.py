"""The results as a Markdown table."""

from dataclasses import dataclass
from statistics import fmean, median

from .scenarios import DRIFT, IDLE, IDLE_CPU, IDLE_RESIDENT, LOADS, SCENARIOS, STEAL, Readings
from .systems import SYSTEMS

# Upper limits for each Corelog broker with GOAL_PARTITIONS replicas.
GOALS = {IDLE_CPU: 5, IDLE_RESIDENT: 300}
GOAL_PARTITIONS = 10_000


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


def ratio(corelog: dict[int, list[float]], kafka: dict[int, list[float]]) -> str:
    """The median over the rounds that measured both systems."""
    ratios = [fmean(corelog[n]) / fmean(kafka[n]) for n in corelog if any(kafka.get(n, []))]
    return number(median(ratios)) if ratios else ""


def goal(metric: str, corelog: dict[int, list[float]]) -> str:
    if metric not in GOALS or not corelog:
        return ""
    is_met = median(map(max, corelog.values())) <= GOALS[metric]
    return f"{GOALS[metric]}: {'met' if is_met else '**missed**'}"


def table(results: list[Result], idle_partitions: int) -> str:
    lines = ["| Workload | Corelog | Kafka | Corelog ÷ Kafka | Goal |", "|---|---|---|---|---|"]
    for scenario in SCENARIOS:
        own = [result for result in results if result.scenario == scenario]
        title = (f"{idle_partitions:,} idle partitions" if scenario == IDLE
                 else LOADS[scenario].title)
        metrics = dict.fromkeys(metric for result in own for metric in result.readings)
        for row, metric in enumerate(metrics):
            corelog, kafka = (
                {result.round: result.readings[metric] for result in own
                 if result.system == system and metric in result.readings}
                for system in SYSTEMS)
            cells = [
                f"… {metric}" if row else f"{title}, {metric}", cell(corelog), cell(kafka),
                "" if metric in (STEAL, DRIFT) else ratio(corelog, kafka),
                goal(metric, corelog) if idle_partitions == GOAL_PARTITIONS else ""]
            lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)
