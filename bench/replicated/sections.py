"""The tables and the chart's bars for the rows of goals.py."""

from statistics import median

from .goals import (
    ACHIEVED,
    APPLICATIONS,
    BACKGROUND,
    BROKER_CPU,
    DEVICE_READS,
    DEVICE_WRITES,
    FIRST_HOUR,
    GROWTH,
    LIMIT,
    MAX_P99_MS,
    MB_S,
    NEW_TOPICS,
    OF_IDLE,
    OFFERED,
    P50,
    P99,
    P999,
    PIPELINE,
    PRODUCTION,
    RATES,
    READ_PER_BYTE,
    RESIDENT,
    SECONDS,
    TOOLS,
    Goal,
)
from .matrix import BASELINE, CORELOG, IS_WARM, KAFKA, WARMED_FOR
from .render import Bars, Saved, figure, grid, middle
from .scenarios import STEAL

SYSTEMS = (CORELOG, BASELINE, KAFKA)
CURVES = "production.svg"

# Offered rates, each with a value.
Curve = list[tuple[float, float]]


class Section:
    part: str
    heading: str
    goals: dict[str, Goal]

    def __init__(self, saved: Saved) -> None:
        self.saved = saved
        self.mark = "" if all(saved.values(("warm-up", self.part, KAFKA), IS_WARM)) else " †"

    def tables(self) -> list[str]:
        raise NotImplementedError

    def markdown(self) -> str:
        lines = list(dict.fromkeys(self.saved.runs[self.part]))
        if seconds := middle(self.saved.values(("warm-up", self.part, KAFKA), WARMED_FOR)):
            lines.append(f"Kafka was warmed for {seconds} s."
                         + (" † The warm-up ended at its time limit." if self.mark else ""))
        return "\n\n".join([*self.tables(), "\n".join(f"- {line}" for line in lines)])

    def bars(self) -> Bars:
        rows = [(goal.title + self.mark, ratios) for name, goal in self.goals.items()
                if not goal.is_time and (ratios := self.ratios(name, KAFKA)) and min(ratios) > 0]
        return [(self.heading, rows)] if rows else []

    def ratios(self, name: str, other: str) -> list[float]:
        return self.saved.ratios((name, self.part, CORELOG), (name, self.part, other),
                                 self.goals[name].metric)

    def listed(self, name: str, system: str, metric: str) -> str:
        """A dash stands for a failed round, so that the first figure is always of round 1."""
        rounds = self.saved.rounds((name, self.part, system), metric)
        return "; ".join(figure(rounds[n]) if n in rounds else "–"
                         for n in range(1, max(rounds, default=0) + 1))

    def verdict(self, name: str) -> str:
        goal, targets = self.goals[name], dict[str, bool | None]()
        if goal.of_kafka:
            text = f"{'≤' if goal.is_time else '≥'} {goal.of_kafka:g}"
            targets[text] = reaches(self.ratios(name, KAFKA), goal.of_kafka, goal.is_time)
        if goal.of_limit:
            share, limit = goal.of_limit
            targets[f"{share:g} of {limit}"] = reaches(self.ratios(name, LIMIT), share, False)
        results = list(targets.values())
        return judged(", or ".join(targets), any(results) or (None if None in results else False))

    def summary(self, note: str) -> list[str]:
        rows = []
        for name, goal in self.goals.items():
            rounds = [self.listed(name, system, goal.metric) for system in (*SYSTEMS, LIMIT)]
            own, kafka = (self.saved.rounds((name, self.part, system), goal.metric).get(1)
                          for system in (CORELOG, KAFKA))
            ratio, *others = (middle(self.ratios(name, one)) for one in (KAFKA, BASELINE, LIMIT))
            if any(rounds):
                rows.append([goal.title, goal.metric, *rounds, ratio and ratio + self.mark,
                             figure(own / kafka) if own and kafka else "", *others,
                             self.verdict(name)])
        return grid(self.heading, note, [
            "Load", "Unit", "Corelog", "Baseline", "Kafka", "Limit", "÷ Kafka", "In round 1",
            "÷ baseline", "÷ limit", "Target"], rows)

    def details(self, title: str, note: str, rows: dict[str, str], *metrics: str) -> list[str]:
        head = [one if one in (P50, P99, P999) else one[0].upper() + one[1:] for one in metrics]
        return grid(title, note, ["Load", "System", *head], [
            [label, system.title(), *cells] for name, label in rows.items() for system in SYSTEMS
            if any(cells := [self.listed(name, system, metric) for metric in metrics])])


def reaches(ratios: list[float], target: float, is_time: bool) -> bool | None:
    if not ratios:
        return None
    return median(ratios) <= target if is_time else median(ratios) >= target


def judged(target: str, is_met: bool | None) -> str:
    return target if is_met is None else f"{target}: {'met' if is_met else '**missed**'}"


class FirstHourSection(Section):
    part, goals = FIRST_HOUR, NEW_TOPICS | TOOLS
    heading = "New topics and readers, default settings"

    def verdict(self, name: str) -> str:
        if name != "deletion":
            return super().verdict(name)
        rises = self.saved.ratios((name, self.part, CORELOG), ("idle", self.part, CORELOG), P99)
        target = f"≤ {OF_IDLE} of an idle node's" + (f" (is {middle(rises)})" if rises else "")
        return f"{super().verdict(name)}; {judged(target, reaches(rises, OF_IDLE, True))}"

    def tables(self) -> list[str]:
        rates = {name: goal.title for name, goal in NEW_TOPICS.items() if not goal.is_time}
        return [
            *self.summary("Every round is listed, and a ratio is the median of the rounds' ratios."
                          " **In round 1 Corelog is a new process**, and Kafka is already warm."
                          " [The method](METHOD.md#the-first-hour) has the loads."),
            *self.details("Costs of new topics and readers", "The device is the machine's.", rates,
                          SECONDS, READ_PER_BYTE, DEVICE_WRITES, BROKER_CPU, RESIDENT, STEAL),
            *self.details("Beside background work",
                          "From producer to consumer, at 1,000 records a second.", BACKGROUND,
                          P50, P99, P999, DEVICE_READS, DEVICE_WRITES, STEAL),
            *self.details("Long growth", "From producer to consumer, at half of Corelog's rate into"
                          " a new topic.", {GROWTH: "100 KiB batches"},
                          SECONDS, OFFERED, MB_S, P50, P99, P999, DEVICE_WRITES, BROKER_CPU, STEAL)]


class ProductionSection(Section):
    part, goals = PRODUCTION, APPLICATIONS
    heading = f"Three nodes, TLS and SCRAM, p99 under {MAX_P99_MS} ms"

    def verdict(self, name: str) -> str:
        """A round has no ratio if Kafka sustains no rate."""
        own, kafka = (self.saved.values((name, self.part, system), self.goals[name].metric)
                      for system in (CORELOG, KAFKA))
        if own and kafka and median(kafka) == 0:
            target = judged(f"≥ {self.goals[name].of_kafka:g}", median(own) > 0)
            return f"{target}; Kafka sustains no rate"
        return super().verdict(name)

    def by_rate(self, name: str, system: str, metric: str) -> list[dict[float, float]]:
        rounds = self.saved.results.get((f"{name}/{self.part}", system), {})
        return [dict(zip(one[RATES], one[metric], strict=True)) for one in rounds.values()]

    def medians(self, name: str, system: str, metric: str) -> dict[float, float]:
        """At the rates that every round has offered."""
        rounds = self.by_rate(name, system, metric)
        return {rate: median(one[rate] for one in rounds) for rate in (rounds[0] if rounds else {})
                if all(rate in one for one in rounds)}

    def curves(self) -> list[tuple[str, Curve, list[Curve]]]:
        def in_micros(times: dict[float, float]) -> Curve:
            return [(rate, 1000 * ms) for rate, ms in times.items()]

        return [(system.title(), in_micros(self.medians(PIPELINE, system, P99)),
                 list(map(in_micros, rounds)))
                for system in (CORELOG, KAFKA) if (rounds := self.by_rate(PIPELINE, system, P99))]

    def tables(self) -> list[str]:
        parts = self.summary("The highest sustained rate of every round."
                             " [The method](METHOD.md#production) has the loads.")
        if self.curves():
            parts.append(f"![p99 from producer to consumer against the offered rate]({CURVES})")
        for name, goal in self.goals.items():
            columns = {f"{system.title()}: {metric}": self.medians(name, system, metric)
                       for system in SYSTEMS for metric in (ACHIEVED, P50, P99, BROKER_CPU)}
            rates = sorted({rate for column in columns.values() for rate in column})
            parts += grid(
                goal.title, "Medians, at the rates that every round has offered.",
                ["Offered/s", *columns],
                [[figure(rate), *(figure(one[rate]) if rate in one else ""
                                  for one in columns.values())] for rate in rates])
        return parts
