"""A topic is copied exactly once, while the broker and the client are killed."""

import random
import threading

import pytest

from tests.clients.suite.clients import with_protocols
from tests.clients.suite.copying import PATIENCE_S, TURNS, Work

KILLED = ("broker", "client", "broker", "broker and client")


@pytest.mark.parametrize(("client", "protocol"), with_protocols(
    lambda client, _: client.transactions), indirect=["client"])
def test_killed(broker, client, helper, name, protocol):
    """Broker and client are killed while they work; the client begins again until all is done.

    Apache Kafka 4.3.1 is spared: it begins before its partitions have leaders, takes them for
    deleted, and drops the markers of what it had committed, so that this is copied again.
    """
    work, over, chance = Work(client, helper, name, protocol), threading.Event(), random.Random(1)
    copying = work.copying(client, 0, over)
    try:
        for victims in KILLED:
            work.fill()
            work.await_turns(chance.randrange(1, TURNS))
            if "client" in victims and (process := client.process):
                process.kill()
            if "broker" in victims and broker.kind == "corelog":
                broker.kill()
                broker.start()
        work.await_offsets(wait_s=PATIENCE_S)
    finally:
        over.set()
        copying.join()
    work.check()
