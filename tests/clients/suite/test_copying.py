"""Each client that has transactions copies a topic exactly once."""

import random
import threading
import time

import pytest

from tests.clients.suite.clients import OLD_JAVA, named, with_protocols
from tests.clients.suite.copying import PATIENCE_S, TURNS, Work
from tests.clients.suite.members import SESSION_MS


@pytest.mark.parametrize(("client", "protocol"), [
    *with_protocols(lambda client, _: client.transactions),
    pytest.param(OLD_JAVA, "classic", marks=pytest.mark.soak)], indirect=["client"])
def test_copy(client, helper, name, protocol):
    """Every third transaction is aborted, and what it has copied is copied again."""
    work = Work(client, helper, name, protocol)
    work.fill()
    copier, turns, copied = work.copier(client, name), 0, 0
    deadline = time.monotonic() + PATIENCE_S
    while copied < len(work.wanted):
        if time.monotonic() > deadline:
            raise AssertionError(f"{copied} of {len(work.wanted)} copied after {PATIENCE_S} s")
        is_commit = turns % 3 != 1
        count = copier.copy(is_commit)
        turns += count > 0
        copied += count if is_commit else 0
    copier.close()
    work.await_offsets(wait_s=PATIENCE_S)
    work.check()


# With the new protocol the broker sets the session, of 45 s.
@pytest.mark.parametrize("client", named(
    lambda client: client.transactions and "classic" in client.groups), indirect=True)
def test_taken_over(client, helper, name):
    """Two members; each stands still in turn, until the other one has its part. What it had begun
    to copy must not be committed when it goes on."""
    work, over, chance = Work(client, helper, name, "classic"), threading.Event(), random.Random(1)
    clients = [client, client.twin()]
    threads = [work.copying(one, number, over) for number, one in enumerate(clients)]
    try:
        for one in clients:
            work.fill()
            work.await_turns(chance.randrange(1, TURNS))
            with one.paused():
                work.fill()
                time.sleep(SESSION_MS / 1000 + 2)
        work.await_offsets(wait_s=PATIENCE_S)
    finally:
        over.set()
        for thread in threads:
            thread.join()
    work.check()
