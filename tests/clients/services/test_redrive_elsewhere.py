"""After a restore or a failover, a redrive sends the letters that still wait, once."""

import time

from tests.clients.services.test_mirror_commands import await_copy, mirror, pair
from tests.clients.services.test_queues import ask, await_letters, fill, work
from tests.clients.services.test_redrive import (
    NO_COPIES,
    kafka_letter,
    new_queue,
    redrive,
    reject,
    values,
    write,
)
from tests.clients.services.test_restore import RESTORE, await_backup, settings
from tests.clients.suite.report import eventually, expect


def leave_three_letters(node):
    """Job a is sent back and accepted, and the letters of b, c and d wait."""
    fill(node, new_queue(node, "jobs", NO_COPIES), "abcd")
    reject(node, "jobs", 4)
    redrive(node, "jobs", "-n", "1", sent=1)
    expect(work(node, "jobs", "-n", "1"), ["a"], "the job that was sent back")


def send_them_once(node):
    await_letters(node, "jobs", 3)
    redrive(node, "jobs", sent=3)
    redrive(node, "jobs")
    await_letters(node, "jobs", 0)
    expect(values(node, "jobs", 4), list("abcd"), "the records")


def test_after_a_restore(site):
    own = settings(site, "redrive-store")
    old, new = (site.node(f"redrive-{name}", own) for name in ("old", "new"))
    old.cli("topic", "create", "plain")
    leave_three_letters(old)
    await_backup(old, new)
    old.kill()
    new.cli(*RESTORE)
    send_them_once(new)


def test_after_a_failover(site):
    with pair(site, "redrive") as (source, copy):
        leave_three_letters(source)
        source_id = ask(source, "topic", "describe", "jobs")["id"]
        # The copy's leader epochs are above the source's.
        mirror(copy, f"create m --from={source.bootstrap} --limit=1")
        copy.broker.restart()
        mirror(copy, "limit m none")
        for topic in ("jobs", "dlq.jobs"):
            await_copy(source, copy, topic)

        def synced():
            # An update waits for a round. A group that is held back has other offsets.
            if any(one["kind"] == "group_held" for one in mirror(copy, "create m")["problems"]):
                return set()
            return {one["name"] for one in ask(copy, "group", "list")["groups"]}

        eventually(lambda: {"jobs", "jobs.redrive"} <= synced(), True, "the groups")
        source.kill()
        mirror(copy, "failover m")
        send_them_once(copy)
        # The letter of a job that was not copied, and whose offset another job has now.
        fill(copy, "jobs", "x")
        letter = kafka_letter("jobs", 8) | {"timestamp": int(time.time() - 60) * 1000}
        letter["headers"] |= {"__corelog.topic.id": source_id, "__corelog.leader.epoch": "9"}
        write(copy, "dlq.jobs", [letter])
        redrive(copy, "jobs", mismatched=1)
