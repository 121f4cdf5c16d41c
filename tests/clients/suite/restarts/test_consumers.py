"""Consumers that live through a restart of the broker: they go on, and learn of what was lost."""

import shutil
import time

import pytest

from tests.clients.suite.clients import SURVIVORS, named
from tests.clients.python.protocol import Record
from tests.clients.suite.report import expect, expect_code

READ_S = 2  # for ten records
FIRST, LOST, KEPT = 10, 5, 5


def records(first, count):
    numbers = [b"%d" % number for number in range(first, first + count)]
    return [Record(number, key=number, partition=0) for number in numbers]


@pytest.mark.parametrize("client", SURVIVORS, indirect=True)
def test_goes_on(broker, client, helper, topic):
    """It reads on behind the restart, nothing twice and nothing left out."""
    helper.create(topic)
    helper.produce(topic, records(0, FIRST))
    client.begin_consume(topic, 0, 2 * FIRST, wait_ms=40_000)
    time.sleep(READ_S)
    with client.paused():
        broker.restart()
        helper.produce(topic, records(FIRST, FIRST))
    found = client.end_consume()
    expect([int(record.value) for record in found], list(range(2 * FIRST)), "read")


@pytest.mark.parametrize("client", named(lambda client: client.truncation), indirect=True)
def test_lost(broker, client, helper, topic):
    """Records that it has read are gone after a crash, and others are at their offsets; the log has
    grown past its position again. It must say so: OFFSET_OUT_OF_RANGE, or its own word for it."""
    helper.create(topic, **({"write_caching": "true"} if broker.kind == "corelog" else {}))
    helper.produce(topic, records(0, KEPT))
    time.sleep(0.5)
    kept = shutil.copytree(broker.data, broker.data.with_suffix(".kept"))
    helper.produce(topic, records(KEPT, LOST))
    client.begin_consume(topic, 0, 4 * FIRST, wait_ms=40_000)
    time.sleep(READ_S)
    with client.paused():
        broker.kill()
        broker.wipe()
        kept.rename(broker.data)
        broker.start()
        helper.produce(topic, records(100, 2 * FIRST))
    expect_code(1, client.end_consume)
