"""Queues and consumer groups whose log has lost its end get the records at the lost offsets."""

import contextlib
import functools
import json
import re

from tests.clients.services.loss_support import (
    SETTINGS,
    add_jobs,
    damage,
    directory,
    each_on_a_node,
    follow_remedy,
    pass_jobs,
    take,
)
from tests.clients.services.test_queues import ask, queue
from tests.clients.services.test_shares import connect
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.share_leader import Queue

WARNING = 'share group "jobs" falls back from offset'


def partition(node):
    return ask(node, "topic", "describe", "jobs")["partitions"][0]


def commit_at_end(node, group):
    """Without a leader epoch, like the clients that cannot notice a loss themselves."""
    node.cli("group", "reset", group, "--topic", "jobs", "--to", "latest")


def expect_committed(node, group, offset):
    def committed():
        done = node.attempt("group", "describe", group, "-o", "json")
        return [row["committed"] for row in json.loads(done.stdout or "{}").get("partitions", [])]

    eventually(committed, [offset], f"the offset of {group}")


def crash_under_caching(node, is_in_order, restarts):
    """Out of order, only the finished ranges are past the end, and not the start offset."""
    with contextlib.ExitStack() as cleanup:
        jobs = Queue(node.broker, "jobs", cleanup)
        node.cli("config", "set", "topic", "jobs", "write.caching=true", "write.delay.ms=1000")
        pass_jobs(node, "jobs", "kept")
        # On a busy machine the delayed write may precede the kill.
        for end in range(3, 200, 10):
            node.broker.restart()
            jobs.send = jobs.connect().send
            worker = jobs.join("worker")
            jobs.fill(10)
            offsets = [offset for offset, _ in worker.fetch()]
            expect(worker.acknowledge(offsets[not is_in_order:]), 0, "the acceptance")
            node.kill()
            node.start()
            if partition(node)["latest"] == end:
                break
            if not is_in_order:
                take(node, "jobs", 1)
    later = add_jobs(node, "jobs", "new", 20)
    if restarts:
        node.broker.restart()
    expect(take(node, "jobs", 5), later[:5], "the jobs at the lost offsets")
    node.await_log("WARN", f"{WARNING} {end + 10} to {end} in jobs-0")
    node.broker.restart()
    expect(take(node, "jobs", 15), later[5:], "the jobs after another restart")
    expect(node.logged().count(WARNING), 1, "the warnings")


def lost_disk(node):
    pass_jobs(node, queue(node, "jobs"), "lost")
    commit_at_end(node, "readers")
    second = node.data.with_suffix(".second")
    node.broker.stop()
    node.configure(SETTINGS | {"log.dirs": f"{node.data},{second}"})
    node.start()
    connect(node).send("AlterReplicaLogDirs", 2, Dirs=[
        {"Path": str(second), "Topics": [{"Name": "jobs", "Partitions": [0]}]}])
    node.await_log("jobs-0", "moved")
    node.broker.stop()
    lost = re.search(r"^directory.id=(.*)", (second / "meta.properties").read_text(), re.M)[1]
    node.configure(SETTINGS | {"lost.log.dirs": lost})
    node.start()
    pass_jobs(node, "jobs", "new", 6)
    node.await_log("WARN", f"{WARNING} 3 to 0")
    # No OffsetFetch has lowered the offset yet.
    expect(node.metric('corelog_group_lag_records{group="readers'), 6, "the lag")
    expect_committed(node, "readers", 0)
    commit_at_end(node, "later")
    node.broker.restart()
    add_jobs(node, "jobs", "last", 1)
    expect_committed(node, "readers", 0)
    expect_committed(node, "later", 6)
    expect(node.logged().count('group "readers" falls back from offset 3 to 0'), 1, "the warnings")


def skipped_damage(node):
    """The dropped offsets are not used again, so the queue passes them."""
    pass_jobs(node, queue(node, "jobs"), "accepted")
    add_jobs(node, "jobs", "waiting", 3)
    path = directory(node, "jobs")
    node.broker.stop()
    damage(path, slice(None))
    node.start()
    follow_remedy(node, "jobs")
    node.broker.restart()
    pass_jobs(node, "jobs", "new")
    assert WARNING not in node.logged()


def test_on_a_single_node(site):
    each_on_a_node(site, {
        "caching": functools.partial(crash_under_caching, is_in_order=True, restarts=False),
        "caching-ranges": functools.partial(crash_under_caching, is_in_order=False, restarts=True),
        "disk": lost_disk,
        "skipped": skipped_damage,
    })


def test_after_an_unclean_election(site):
    """Only the third node stays in sync, so the new leader's share coordinator is remote."""
    first, second, third = site.new_cluster("loss-unclean", SETTINGS, is_secured=False)
    connect(third).send("CreateTopics", 7, timeoutMs=30_000, Topics=[{
        "Name": "jobs", "NumPartitions": -1, "ReplicationFactor": -1,
        "Assignments": [{"PartitionIndex": 0, "BrokerIds": [1, 2]}],
        "Configs": [{"Name": "min.insync.replicas", "Value": "1"}]}])
    third.cli("config", "set", "group", "jobs", "share.auto.offset.reset=earliest")
    pass_jobs(third, "jobs", "kept")
    eventually(lambda: sorted(partition(third)["in_sync"]), [1, 2], "the ISR")
    second.broker.stop()
    commit_at_end(third, "early")
    pass_jobs(third, "jobs", "lost")
    commit_at_end(third, "readers")
    first.kill()
    second.start()

    def elect():
        third.attempt("cluster", "elect", "jobs", "--unclean", "--yes")
        return connect(third).send("Metadata", 12, Topics=[{"Name": "jobs"}])["Topics"][0]

    eventually(lambda: elect()["Partitions"][0]["LeaderId"], 2, "the leader")
    pass_jobs(third, "jobs", "new", 6)
    assert f"{WARNING} 6 to 3" in second.logged() + third.logged()
    expect_committed(third, "readers", 3)
    expect_committed(third, "early", 3)
