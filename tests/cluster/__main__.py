"""Starts a cluster of Corelog and Apache Kafka nodes on this machine, or tests one."""

import argparse
import contextlib
import functools
import itertools
import os
import random
import shlex
import signal
import sys
import tempfile
import time
from pathlib import Path

from tests.clients.suite.report import Report, say

from . import (
    absence,
    checking,
    churn,
    faults,
    growing,
    half_broken,
    joining,
    listeners,
    machine,
    manual,
    operating,
    outages,
    parking,
    power,
    queue_faults,
    quorum,
    reclaiming,
    registry,
    remedies,
    repair_remedies,
    replica_remedies,
    reserve,
    scale,
    scenarios,
    secured,
    selftest,
    slow_disks,
    upgrading,
)
from .launch import ARRANGEMENTS, NO_REBALANCE, Arrangement, Cluster
from .migration import drill
from .mirroring import cases as mirroring
from .nodes import JARS, NEWEST_KAFKA, CorelogNode
from .single import install_kafka
from .stage import SETTINGS, Options, Stage
from .tiering import cases as tiering

# The short form: faults and scenarios of each arrangement. Scenarios joined by + share one check.
QUICK = {
    "corelog": (
        [("kill", "leader"), ("partition", "leader")],
        ["rack-fetch", "leader-hints+pipelined-takeover+quota", "rolling-restart"]),
    "corelog-leads": ([("kill", "leader")], []),
    "java-leads": ([("stop", "coordinator")], []),
    "combined": ([("kill", "controller"), ("mute", "controller"), ("wipe", "standby")], []),
    "java-under-corelog": ([("kill", "controller")], []),
}
# This one has mutual TLS and ACLs.
QUICK_SECURE = "combined"
QUICK_POWER_CUTS = 3
# Every node syncs and replays each NoOp record, which Kafka writes twice a second.
FEW_NO_OPS = {"metadata.max.idle.interval.ms": 10_000}
# A Java broker finds a new controller after three of these timeouts. The tests' session is 4/9 of
# Kafka's default, and so is this value.
JAVA_DISCOVERY = {"controller.quorum.request.timeout.ms": 900}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/cluster", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)

    def command(name: str, text: str, controllers: int) -> argparse.ArgumentParser:
        one = commands.add_parser(name, help=text, description=text)
        one.add_argument("--corelog", type=Path, required=True, metavar="BINARY",
                         help="default: $CLUSTER_BINARY, or a debug build")
        one.add_argument("--dir", type=Path, default=Path(__file__).parents[2] / "target/cluster",
                         help="for logs and data (default: target/cluster)")
        one.add_argument("--controllers", type=int, choices=(1, 3, 5), default=controllers,
                         help="the number of Apache's controllers")
        return one

    def test(name: str, text: str, controllers: int) -> argparse.ArgumentParser:
        one = command(name, text, controllers)
        one.add_argument("--seed", type=int, default=random.randrange(1 << 32))
        one.add_argument("--arrangement", action="append", choices=ARRANGEMENTS)
        one.add_argument("--only", default="", metavar="TEXT", help="tests whose name contains it")
        one.add_argument("--long", action="store_true",
                         help="pauses of 20 s; a judged throttle; groups in power cuts")
        one.add_argument("--move-mb", type=int, help="MB to reassign: 12, or 5000 if long")
        one.add_argument("--rate", type=int, default=30, help="ledger records per second")
        one.add_argument("--keep", action="store_true", help="keep the files of passed tests too")
        return one

    up = command("up", "run a cluster on loopback until Ctrl-C", 1)
    up.add_argument("--brokers", type=arrangement, default="corelog",
                    metavar="ARRANGEMENT|KIND,...",
                    help=f"{', '.join(ARRANGEMENTS)}, or a list such as corelog,java")
    up.add_argument("--set", type=setting, action="append", default=[], metavar="KEY=VALUE",
                    help="a setting of all brokers")
    matrix = test("faults", "each fault of each node under load", 3)
    matrix.add_argument("--rounds", type=int, default=1)
    matrix.add_argument("--fault", action="append", choices=faults.FAULTS)
    matrix.add_argument("--target", action="append", choices=faults.TARGETS)
    matrix.add_argument("--secure", action="store_true",
                        help="mutual TLS and ACLs; each round begins with new certificates")
    test("scenarios", "restarts, elections, reassignments, snapshots and refusals", 1)
    cuts = test("power", "power cuts of three combined nodes at one instant", 3)
    cuts.add_argument("--rounds", type=int, default=QUICK_POWER_CUTS)
    schemas = test("registry", "the schema registry under faults, with three writers", 1)
    schemas.add_argument("--rounds", type=int, default=1)
    churning = test("churn", "new topics, groups and connections, which must leak nothing", 3)
    churning.add_argument("--minutes", type=float, default=60)
    churning.add_argument("--round-seconds", type=float, default=1.5,
                          help="the least time of a round (default: 1.5)")
    test("mirror", "mirrors from Apache Kafka and Corelog: faults, promotion, failover", 3)
    test("tiering", "tiered storage on MinIO and directories: faults, remedies, restores", 3)
    test("manual", "the commands of the README and the guides, and all links", 3)
    test("quick", "a selection of the tests above", 1)
    migration = test("migration", "the drill: from Apache Kafka to Corelog alone, and back", 3)
    migration.add_argument("--kafka", choices=JARS, default=NEWEST_KAFKA,
                           help="the release of the Java nodes, tools and Streams application")
    test("upgrade", "rolling upgrades from earlier releases, which it builds", 3)
    return parser.parse_args()


def arrangement(text: str) -> Arrangement:
    chosen = ARRANGEMENTS.get(text) or {"kinds": tuple(text.removesuffix(",").split(","))}
    if not set(chosen["kinds"]) <= {"corelog", "java"}:
        raise ValueError(text)
    return chosen


def setting(text: str) -> tuple[str, str]:
    name, value = text.split("=", 1)
    return name, value


def up(chosen: argparse.Namespace) -> None:
    chosen.dir.mkdir(parents=True, exist_ok=True)
    arguments = {"controllers": chosen.controllers} | chosen.brokers
    with (tempfile.TemporaryDirectory(prefix="up-", dir=chosen.dir) as directory,
          Cluster(chosen.corelog, directory, settings=dict(chosen.set), **arguments) as cluster):
        for node in cluster.nodes:
            assert node.process is not None
            http = f", HTTP {node.http_address}" if isinstance(node, CorelogNode) else ""
            say(f"{node}: {node.address}{http}, pid {node.process.pid}, {node.directory}")
        say(f"bootstrap.servers={cluster.bootstrap}")
        say(f"bootstrap.controllers={cluster.quorum}")
        say("Ctrl-C stops these processes and deletes their data")
        running = cluster.nodes
        while True:
            time.sleep(0.5)
            for node in [node for node in running if not node.is_running]:
                say(f"{node} has ended; to start it again: {shlex.join(node.command())}")
                running.remove(node)


def run_faults(report: Report, options: Options, chosen: argparse.Namespace) -> None:
    for number, name in itertools.product(range(1, chosen.rounds + 1), chosen.arrangement):
        pairs = [(fault, target) for fault, target in faults.applicable(name)
                 if fault in (chosen.fault or [fault]) and target in (chosen.target or [target])]
        order = random.Random(f"{options.seed} {number} {name}").sample(pairs, len(pairs))
        with Stage(report, options, f"round-{number}/{name}", **ARRANGEMENTS[name],
                   settings=SETTINGS | (JAVA_DISCOVERY if name == "java-under-corelog" else {}),
                   controller_settings={} if name in quorum.ARRANGED else FEW_NO_OPS,
                   security="SSL" if chosen.secure else None) as stage:
            if chosen.secure:
                stage.test("swap-certificates", secured.swap_certificates)
            faults.run(stage, order)


def run_power(report: Report, options: Options, chosen: argparse.Namespace) -> None:
    power.run(report, options, chosen.rounds)
    power.run(report, options, chosen.rounds, is_shared=True)
    power.run_planted(report, options)


def run_scenarios(report: Report, options: Options, chosen: argparse.Namespace) -> None:
    for name in chosen.arrangement:
        # The disks of isolated nodes are too small for a long move.
        with Stage(report, options, name, is_isolated=False, controller_settings=NO_REBALANCE,
                   **ARRANGEMENTS[name]) as stage:
            for scenario, body in scenarios.SCENARIOS.items():
                if scenarios.applies(scenario, name):
                    stage.test(scenario, body)
        quorum.run(report, options, name)
        operating.run(report, options, name)
        parking.run(report, options, name)
        listeners.run(report, options, name)
        secured.run(report, options, name)
        queue_faults.run(report, options, name)
    if "combined" in chosen.arrangement:
        reserve.run(report, options)
        reclaiming.run(report, options)
        growing.run(report, options)
        half_broken.run(report, options)
        outages.run(report, options)
        remedies.run(report, options)
        replica_remedies.run(report, options)
        repair_remedies.run(report, options)
        slow_disks.run(report, options)
        if options.is_long:
            scale.run(report, options)
    joining.run_static(report, options)
    joining.run_refusals(report, options)
    joining.run_snapshot(report, options)
    checking.run(report, options)
    absence.run(report, options)


def play(names: list[str], stage: Stage) -> None:
    for name in names:
        scenarios.SCENARIOS[name](stage)


def run_quick(report: Report, options: Options, chosen: argparse.Namespace) -> None:
    for name in chosen.arrangement:
        pairs, names = QUICK[name]
        security = "SSL" if name == QUICK_SECURE else None
        with Stage(report, options, name, security=security, **ARRANGEMENTS[name]) as stage:
            if security:
                stage.test("swap-certificates", secured.swap_certificates, is_checked=False)
            faults.run(stage, pairs)
            for scenario in names:
                stage.test(scenario, functools.partial(play, scenario.split("+")))
    if "combined" in chosen.arrangement:
        power.run(report, options, QUICK_POWER_CUTS)
        reserve.run(report, options)
        registry.run(report, options, is_quick=True)
        queue_faults.run(report, options, "combined", is_quick=True)
        mirroring.run(report, options, is_quick=True)
        tiering.run_quick(report, options)
    joining.run_refusals(report, options)


def main() -> int:
    chosen = parse_arguments()
    if not chosen.corelog.is_file():
        sys.exit(f"{chosen.corelog} does not exist: build it, or name another with --corelog")
    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, on_signal)
    if chosen.command == "up":
        with contextlib.suppress(KeyboardInterrupt):
            up(chosen)
        return 0
    if chosen.command != "manual":
        install_kafka()  # before the network is gone
    if chosen.command == "migration":
        drill.install(chosen.only)
    elif chosen.command == "mirror":
        mirroring.install(chosen.only)
    elif chosen.command in ("quick", "tiering"):
        tiering.install(chosen.only, is_quick=chosen.command == "quick")
    elif chosen.command == "upgrade":
        upgrading.install(chosen.only)
    machine.enter_private_namespaces()
    chosen.arrangement = chosen.arrangement or list(ARRANGEMENTS)
    options = Options(chosen.corelog, chosen.dir, chosen.seed, chosen.controllers,
                      max(1, chosen.rate // 30), chosen.long, chosen.keep,
                      (chosen.move_mb or (5000 if chosen.long else 12)) * 1_000_000)
    report = Report(chosen.only)
    say(f"seed {options.seed}")
    selftest.run(report)
    run = {"faults": run_faults, "scenarios": run_scenarios, "power": run_power,
           "registry": lambda *_: registry.run(report, options, chosen.rounds),
           "churn": lambda *_: churn.run(report, options, chosen.minutes, chosen.round_seconds),
           "mirror": lambda *_: mirroring.run(report, options),
           "tiering": lambda *_: tiering.run(report, options),
           "manual": lambda *_: manual.run(report, options),
           "quick": run_quick, "migration": lambda *_: drill.run(report, options, chosen.kafka),
           "upgrade": lambda *_: upgrading.run(report, options)}[chosen.command]
    try:
        run(report, options, chosen)
    except KeyboardInterrupt:
        report.count("failed", "FAILED the remaining tests: interrupted")
    return int(report.close())


def on_signal(*_: object) -> None:
    """A second signal must not interrupt the killing of the nodes."""
    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, signal.SIG_IGN)
    raise KeyboardInterrupt


if __name__ == "__main__":
    status = main()
    sys.stdout.flush()
    os._exit(status)  # librdkafka's destructors would wait for the brokers
