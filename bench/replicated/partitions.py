"""The report's loads of many partitions on one node: idle, restarted, and written at random."""

import os
import shutil
import tempfile
from pathlib import Path

from tests.cluster.ports import free_port
from tests.cluster.single import install_kafka

from .common import OUT, ROOT
from .matrix import CORELOG, KAFKA
from .parts import OTHER, PARTITIONS, RESTART, SPREAD
from .runner import Runner
from .standing import Standing, Values, costs, percentiles, run_load

# Kafka creates at most 10,000 metadata records at once.
IDLE_PARTITIONS = 9990
SPREAD_PARTITIONS, SPREAD_S, SPREAD_WARM_UP_S = 1000, 5, 2
SPREAD_LOAD = "open --rate 2000 --order random --connections 4 --record-size 1KiB --no-errors"


def restart(runner: Runner, system: str) -> Values:
    """The load generator starts a broker of bench/rivals. Its log stays after a failure."""
    install_kafka()
    count = max(round(IDLE_PARTITIONS * min(runner.options.scale, 1)), 1)
    settings = runner.options.corelog_set if system == CORELOG else []
    os.environ |= {"BENCH_CORELOG": str(runner.binaries.get(system, "")),
                   "BENCH_SETTINGS": " ".join(settings)}
    # The next port is free too, for Kafka's controller.
    port = free_port()
    script = ROOT / "bench/rivals" / (KAFKA if system == KAFKA else CORELOG) / "start"
    directory = Path(tempfile.mkdtemp(prefix=f"report-{system}-", dir=OUT))
    try:
        report = run_load(
            runner.bench, f"start --partitions {count} --fill {count}KiB --idle 1s",
            *(f"--broker={word}" for word in (script, "{port}", "{dir}")),
            "--bootstrap", f"127.0.0.1:{port}", "--dir", directory / "data")
    finally:
        shutil.rmtree(directory / "data", ignore_errors=True)
    shutil.rmtree(directory)
    os.sync()
    return {f"{one['name']}, {one['unit']}": one["value"] for one in report["readings"]}


def at_random(node: Standing, topic: str) -> Values:
    """The first run gives every partition its first records."""
    node.run(topic, SPREAD_LOAD, *node.lasting(SPREAD_WARM_UP_S))
    meter = node.meter()
    report = node.run(topic, SPREAD_LOAD, *node.lasting(SPREAD_S))
    return costs(meter) | percentiles(report, "answer")


def measure_partitions(runner: Runner, names: list[str]) -> None:
    if SPREAD in names and CORELOG in runner.systems:
        with runner.attempt(SPREAD), runner.standing(CORELOG, PARTITIONS) as node:
            topics = {CORELOG: node.create("many", SPREAD_PARTITIONS), OTHER: node.create("one", 1)}
            for sides in runner.rounds(list(topics)):
                for side in sides:
                    node.settle()
                    values = at_random(node, topics[side])
                    runner.record_values(f"{SPREAD}/{PARTITIONS}", side, values)
    for systems in runner.rounds(runner.systems if RESTART in names else []):
        for system in systems:
            # A round takes Kafka minutes.
            if system != KAFKA or runner.round == 1:
                with runner.attempt(f"{RESTART}, {system}"):
                    runner.record_values(f"{RESTART}/{PARTITIONS}", system, restart(runner, system))
