"""The cases of `scripts/cluster tiering`."""

import contextlib
import dataclasses
import functools
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from tests.clients.python.protocol import Unsupported
from tests.clients.suite.report import Report, side_by_side

from .. import upgrading
from ..stage import Options, Stage
from . import directory, disasters, neighbours, remedies, s3, upgrade, upkeep
from .sites import BACKUPS, SINGLE, THREE
from .stores import install_minio

Test = Callable[[Stage], None]
UPGRADES = ("tiering/upgrade/s3", "tiering/upgrade/directory")


def install(only: str, is_quick: bool) -> None:
    with contextlib.suppress(Unsupported):  # each test reports that
        install_minio()
    if not is_quick and Report(only).wants("tiering/neighbours/earlier-release"):
        upgrading.built(neighbours.EARLIER)
    if not is_quick and any(Report(only).wants(f"{one}/rolling") for one in UPGRADES):
        upgrading.built(upgrading.TIERS)


def named(test: Test) -> str:
    return test.__name__.replace("_", "-")


def play(report: Report, options: Options, name: str, tests: Iterable[Test],
         **arguments: Any) -> None:
    with Stage(report, options, f"tiering/{name}", **arguments) as stage:
        for test in tests:
            stage.test(named(test), test, is_checked=len(arguments["kinds"]) > 1)


def prepared(test: Test, stage: Stage) -> None:
    disasters.prepare(stage)
    test(stage)


def run_quick(report: Report, options: Options) -> None:
    side_by_side([lambda: play(report, options, "directory", directory.TESTS, **SINGLE),
                  lambda: play(report, options, "s3", s3.TESTS, **SINGLE, has_minio=True)])


def run_upgrades(report: Report, options: Options) -> None:
    with tempfile.TemporaryDirectory(dir=options.directory) as shared:
        stores = [{}, {"remote.log.storage.url": f"file://{Path(shared).resolve()}"}]
        for name, store in zip(UPGRADES, stores, strict=True):
            if report.wants(f"{name}/rolling"):
                earlier = dataclasses.replace(options, binary=upgrading.built(upgrading.TIERS))
                with Stage(report, earlier, name, **THREE | {"is_loaded": True},
                           has_minio=not store, corelog_settings=BACKUPS | store) as stage:
                    stage.test("rolling",
                               functools.partial(upgrade.rolling, options.binary.resolve()))


def run(report: Report, options: Options) -> None:
    run_quick(report, options)
    run_upgrades(report, options)
    play(report, options, "remedies/single", remedies.OF_SINGLE_NODES, **SINGLE,
         corelog_settings=BACKUPS)
    play(report, options, "remedies/cluster", remedies.OF_CLUSTERS, **THREE, has_minio=True)
    play(report, options, "neighbours", neighbours.TESTS, **THREE, has_minio=True)
    play(report, options, "upkeep/single", upkeep.OF_SINGLE_NODES, **SINGLE)
    play(report, options, "upkeep/cluster", upkeep.OF_CLUSTERS, **THREE, has_minio=True)
    for name, faults, end in (("ledger", disasters.FAULTS, disasters.restore),
                              ("one-node", (), disasters.interrupted_restore),
                              ("one-node", (), disasters.planted_loss)):
        with Stage(report, options, f"tiering/{name}", **THREE | {"is_loaded": True},
                   has_minio=True, has_logins=True, corelog_settings=BACKUPS) as stage:
            for test in (*faults, end):
                stage.test(named(test), functools.partial(prepared, test), test is not end)
