"""The cases of `scripts/cluster mirror`."""

import functools
from collections.abc import Callable
from typing import Any

from tests.clients.suite.report import Report

from .. import upgrading
from ..migration.site import install_old_kafka
from ..stage import Options, Stage
from . import failover, promotion, releases, streams
from .mirror import Mirror
from .sites import CORELOG, ISOLATED, KAFKA, OLD_KAFKA, SECURED, open_source

# The source, the target, and the test.
Case = tuple[dict[str, Any], dict[str, Any], Callable[[Mirror], None]]

QUICK: dict[str, Case] = {"corelog/failover": (SECURED, SECURED, failover.fail_over)}
CASES: dict[str, Case] = {
    "corelog/failover": (SECURED, SECURED, failover.go_back),
    "corelog/promotion": (SECURED, SECURED, promotion.run),
    "kafka-4.4/promotion": (KAFKA, CORELOG, promotion.run),
    "zookeeper/promotion": (OLD_KAFKA, CORELOG, promotion.run),
    "streams/kafka-4.4": (KAFKA, CORELOG, functools.partial(streams.run, "streams")),
    "streams/corelog": (CORELOG, CORELOG, functools.partial(streams.run, "classic")),
    "earlier-release/refusal": (CORELOG, CORELOG, releases.run),
    "earlier-release/standby": (CORELOG, ISOLATED, releases.run_with_standby),
}


def install(only: str) -> None:
    for name, (source, _, body) in CASES.items():
        if Report(only).wants(f"mirror/{name}"):
            if source is OLD_KAFKA:
                install_old_kafka()
            if body in (releases.run, releases.run_with_standby):
                upgrading.built(releases.EARLIER)


def play(arguments: dict[str, Any], body: Callable[[Mirror], None], stage: Stage) -> None:
    source = open_source(stage, arguments)
    body(Mirror("standby", source, stage))
    source.check_logs()


def run(report: Report, options: Options, is_quick: bool = False) -> None:
    for name, (source, target, body) in (QUICK if is_quick else CASES).items():
        group, test = name.split("/")
        with Stage(report, options, f"mirror/{group}", **target) as stage:
            stage.test(test, functools.partial(play, source, body))
