"""Mirrors from Apache Kafka and from Corelog. The stage is the target."""

import functools
from collections.abc import Callable
from typing import Any

from .. import upgrading
from ..migration.site import install_old_kafka
from ..plans import staged
from ..stage import Stage
from . import failover, promotion, releases, streams
from .mirror import Mirror
from .sites import CORELOG, ISOLATED, KAFKA, OLD_KAFKA, SECURED, open_source

EARLIER = [lambda: upgrading.built(releases.EARLIER)]


def play(arguments: dict[str, Any], body: Callable[[Mirror], None], stage: Stage) -> None:
    source = open_source(stage, arguments)
    body(Mirror("standby", source, stage))
    source.check_logs()


@staged("mirror-failover", quick=True, **SECURED)
def test_failover(stage: Stage) -> None:
    play(SECURED, failover.fail_over, stage)


@staged("mirror-failover-and-return", **SECURED)
def test_failover_and_return(stage: Stage) -> None:
    play(SECURED, failover.go_back, stage)


@staged("mirror-promotion-from-corelog", **SECURED)
def test_promotion_from_corelog(stage: Stage) -> None:
    play(SECURED, promotion.run, stage)


@staged("mirror-promotion-from-kafka", **CORELOG)
def test_promotion_from_kafka(stage: Stage) -> None:
    play(KAFKA, promotion.run, stage)


@staged("mirror-promotion-from-zookeeper", needs=[install_old_kafka], **CORELOG)
def test_promotion_from_zookeeper(stage: Stage) -> None:
    play(OLD_KAFKA, promotion.run, stage)


@staged("mirror-streams-from-kafka", **CORELOG)
def test_streams_from_kafka(stage: Stage) -> None:
    play(KAFKA, functools.partial(streams.run, "streams"), stage)


@staged("mirror-streams-from-corelog", **CORELOG)
def test_streams_from_corelog(stage: Stage) -> None:
    play(CORELOG, functools.partial(streams.run, "classic"), stage)


@staged("mirror-earlier-release", needs=EARLIER, **CORELOG)
def test_earlier_release(stage: Stage) -> None:
    play(CORELOG, releases.run, stage)


@staged("mirror-earlier-standby", needs=EARLIER, **ISOLATED)
def test_earlier_standby(stage: Stage) -> None:
    play(CORELOG, releases.run_with_standby, stage)
