"""When topics were last used, `topic list --unused`, and the pace of groups."""

import contextlib
import json
import os
import pathlib
import signal
import time

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.clients.services.nodes import PATIENT
from tests.clients.services.test_queues import ask, dead_letters, fields, fill, queue, work
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import eventually, expect

DAY_MS = 86_400_000
LEDGER = "usage.ledger"
# No test waits for this long, so a topic that is undecided over it shows what limits its record.
LONG = "1h"


def create(node, *topics, flags=()):
    for topic in topics:
        node.cli("topic", "create", topic, "--partitions", "1", *flags)


def listed(node, user="admin"):
    return {row["name"]: row for row in ask(node, "topic", "list", user=user)["topics"]}


def times(node):
    rows = listed(node).values()
    return {row["name"]: fields(row, "last_write_ms", "last_read_ms") for row in rows}


def unused(node, period="1s", user="admin"):
    """The unused topics, and the reason for each undecided one."""
    found = ask(node, "topic", "list", "--unused", period, user=user)
    reasons = {row["name"]: row["reason"] for row in found["undecided"]}
    return [row["name"] for row in found["topics"]], reasons


def now_ms():
    return int(time.time() * 1000)


def test_uses_are_told_from_looks(site):
    node = site.node("uses", is_secured=True)
    create(node, "idle", "written", "read", "polled", "rest", "_tool")
    queue(node, "jobs", *dead_letters(node, "jobs"))
    began = now_ms()
    fill(node, "written", ["from 2001"], "--timestamp", "1000000000000")
    for topic in ("read", "rest", "jobs"):
        fill(node, topic, ["x"])
    node.cli("consume", "read")
    work(node, "jobs", "--count", "1")
    expect(node.rest.get("/topics/rest/records?offset=0").status, 200, "a REST read")
    # Each of these fetches a record of `written` for its age.
    node.cli("group", "reset", "g", "--topic", "written", "--to", "earliest")
    assert ask(node, "group", "describe", "g")["partitions"][0]["lag_seconds"] > 0
    node.cli("group", "list", "--lag")
    clients = ask(node, "client", "list", "--topic", "written", "--nodes")["clients"]
    expect({one["topics"][0]["last_read_ms"] for one in clients}, {None}, "reads of its clients")
    consumer = Consumer(node.kafka_config() | {"group.id": "waiting", "fetch.wait.max.ms": 100})
    with contextlib.closing(consumer):
        consumer.subscribe(["polled"])
        eventually(lambda: (consumer.poll(0.1), times(node)["polled"][1] is not None),
                   (None, True), "a poll of an empty topic")
        assert "polled" not in unused(node, "1m")[1]
    found = times(node)
    used = {name: [it is not None and began <= it <= now_ms() for it in found[name]]
            for name in ("idle", "written", "read", "polled", "rest", "jobs")}
    expect(used, {"idle": [False, False], "written": [True, False], "read": [True, True],
                  "polled": [False, True], "rest": [True, True], "jobs": [True, True]}, "the uses")
    described = ask(node, "topic", "describe", "read")
    expect(fields(described, "last_write_ms", "last_read_ms"), found["read"], "describe")
    assert " ago\nlast read: none in " in node.cli("topic", "describe", "written")

    all_idle = ["idle", "jobs", "polled", "read", "rest", "written"]
    eventually(lambda: unused(node)[0], all_idle, "all but internal and dead-letter topics")
    assert "dead letters" in unused(node)[1]["dlq.jobs"]
    young = node.attempt("topic", "list", "--unused", "30d", "--details")
    expect(young.stdout, "no topic is known to be unused\n", "the list")
    assert "left out 1 topic (idle): the topic, or a broker's record" in young.stderr, young.stderr
    for period in ("30", "0s", "soon"):
        assert "such as 30d" in node.attempt("topic", "list", "--unused", period).stderr

    node.allow("alice", "--operation", "describe", "--topic", "read")
    eventually(lambda: unused(node, user="alice"), (["read"], {}), "with only Describe")
    expect(listed(node, "alice")["read"]["last_read_ms"], found["read"][1], "her last read")
    node.cli("topic", "delete", "read", "--yes")
    create(node, "read")
    expect(times(node)["read"], [None, None], "a topic that was created again")


def test_times_outlast_stops_and_no_lost_use_makes_a_topic_unused(site):
    node = site.node("restarts", NO_SERVICES)
    ledger = node.data / LEDGER
    create(node, "idle", "saved", "late")
    fill(node, "saved", ["x"])
    node.cli("consume", "saved")
    eventually(lambda: ledger.exists() and "],[" in ledger.read_text(), True, "both uses on disk")
    saved = times(node)["saved"]
    written = now_ms()
    fill(node, "late", ["just before the kill"])
    node.kill()
    node.start()
    expect(times(node)["saved"], saved, "the times after kill -9")
    assert listed(node)["saved"]["is_use_partial"], "a later use may be lost"
    assert " ago or later\n" in node.cli("topic", "describe", "saved")
    assert listed(node)["late"]["idle_ms"] <= now_ms() - written, "a lost write counts as none"
    assert "stopped without saving" in unused(node, LONG)[1]["idle"]

    eventually(lambda: unused(node)[0], ["idle", "late", "saved"], "a second after the crash")
    before = listed(node)["idle"]["idle_ms"]
    written = now_ms()
    fill(node, "late", ["just before the stop"])
    node.broker.restart()
    after = listed(node)
    assert after["idle"]["idle_ms"] >= before and after["late"]["last_write_ms"] >= written
    assert after["late"]["idle_ms"] < after["idle"]["idle_ms"], after

    node.broker.stop()
    ledger.write_text(ledger.read_text().replace("true", "True"))
    node.start()
    node.await_log("starts over", LEDGER)
    expect(times(node)["saved"], [None, None], "the times after damage")
    assert "too new" in unused(node, LONG)[1]["saved"]
    # A save that fails costs no more than a crash.
    (node.data / "usage.part").mkdir()
    node.broker.restart()
    node.await_log("cannot store when topics were used")
    expect(unused(node, LONG)[0], [], "the unused topics")


def test_a_clock_that_jumps_makes_no_topic_unused(site, tmp_path):
    library = next(pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if library is None:
        pytest.skip("libfaketime is missing")
    node, offset = site.node("clock", NO_SERVICES, starts=False), tmp_path / "offset"
    offset.write_text("+0\n")
    node.broker.environment = os.environ | {
        "LD_PRELOAD": str(library), "FAKETIME_TIMESTAMP_FILE": str(offset),
        "FAKETIME_NO_CACHE": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    node.start()
    create(node, "before", "after")
    fill(node, "before", ["x"])
    expect(unused(node, "30d")[0], [], "before the jump")
    (tmp_path / "next").write_text("+60d\n")
    (tmp_path / "next").rename(offset)
    fill(node, "after", ["x"])
    assert times(node)["after"][0] > now_ms() + 59 * DAY_MS, "the clock was not set"
    expect(unused(node, "30d"), ([], {}), "after the jump")
    node.broker.restart()
    expect(unused(node, "30d"), ([], {}), "after a restart")


def test_every_broker_that_had_a_replica_must_report(site):
    nodes = site.new_cluster("usage", NO_SERVICES, is_secured=False)
    node, names = nodes[0], ["copied", "lone-0", "lone-1", "lone-2"]
    create(node, "copied", flags=("--replication-factor", "2"))
    node.cli("topic", "create", "wide", "--partitions", "3", "--replication-factor", "1",
             "--config", "min.insync.replicas=1")
    admin = AdminClient(node.kafka_config())
    new = [NewTopic(name, 1, replica_assignment=[[at + 1]], config={"min.insync.replicas": "1"})
           for at, name in enumerate(names[1:])]
    for created in admin.create_topics(new).values():
        created.result()
    for topic in ("copied", "lone-2"):
        fill(node, topic, ["x"])
    eventually(lambda: unused(node)[0], [*names, "wide"], "the unused topics")
    found = times(nodes[1])
    assert found["lone-2"][0] and found["copied"][0], found
    expect(found["copied"][1], None, "the last read of a topic that followers fetch")

    nodes[2].broker.send(signal.SIGSTOP)
    stalled = ask(node, "topic", "list")
    assert "broker 3" in stalled["gaps"][0] and len(stalled["topics"]) >= 5, stalled
    assert "broker 3" in unused(node)[1]["lone-2"]
    nodes[2].kill()
    listing = ask(node, "topic", "list", "--unused", "1s")
    found = {row["name"] for row in listing["topics"]} - {"copied"}
    expect(found, {"lone-0", "lone-1"}, "without broker 3")
    assert "broker 3" in listing["gaps"][0] and "broker 3" in unused(node)[1]["wide"], listing
    expect(fields(listed(node)["lone-2"], "last_write_ms", "idle_ms"), [None, None], "its topic")

    nodes[2].start()
    node.cli("cluster", "decommission", "3", "--no-wait")
    nodes[2].broker.stop()
    node.cli("cluster", "decommission", "3")
    assert "broker 3 had a replica" in unused(node, LONG)[1]["lone-2"]
    eventually(lambda: "lone-2" in unused(node)[0], True, "a second after broker 3 has left")


def test_groups_show_their_pace(site):
    node = site.node("pace", NO_SERVICES, is_secured=True)
    create(node, "busy")
    queue(node, "backlog")
    fill(node, "backlog", range(50_000))
    fill(node, "busy", range(5_000))
    groups = {"gaining": "backlog", "losing": "busy", "stuck": "busy"}
    for group, topic in groups.items():
        node.cli("group", "reset", group, "--topic", topic, "--to", "earliest")
    node.cli("group", "reset", "done", "--topic", "backlog", "--to", "latest")
    expect(ask(node, "group", "describe", "done")["pace"], None, "a pace before two surveys")
    producer, paces = Producer(node.kafka_config()), {}

    def trends():
        """In each round `losing` reads a tenth of what is written."""
        for _ in range(100):
            producer.produce("busy", b"x")
        producer.flush()
        for group in ("gaining", "losing"):
            node.cli("group", "reset", group, "--topic", groups[group], "--by", "10")
        work(node, "backlog", "--count", "10")
        time.sleep(1)
        for group in (*groups, "done", "backlog"):
            paces[group] = ask(node, "group", "describe", group)["pace"]
        return {group: pace and pace["trend"] for group, pace in paces.items()}

    eventually(trends, {"gaining": "catching_up", "losing": "falling_behind", "stuck": "stalled",
                        "done": "caught_up", "backlog": "catching_up"}, "the trends", wait_s=120)
    gaining = ask(node, "group", "describe", "gaining")
    pace, lag = gaining["pace"], gaining["partitions"][0]["lag"]
    assert pace["catch_up_seconds"] == pytest.approx(lag / pace["read_per_second"], abs=1), pace
    # The rate is that of whole rounds, whatever time they took.
    read = pace["read_per_second"] * pace["measured_seconds"]
    assert 5 < read <= gaining["partitions"][0]["committed"] and pace["written_per_second"] == 0
    assert "it will have caught up in about" in node.cli("group", "describe", "backlog")
    assert "it is falling behind by" in node.cli("group", "describe", "losing")

    node.allow("alice", "--operation", "describe", "--group", "stuck", "--topic", "busy")
    node.allow("bob", "--operation", "describe", "--group", "stuck")
    for user, trend in (("alice", "stalled"), ("bob", None)):
        found = json.loads(node.cli("group", "describe", "stuck", "-o", "json", user=user))["pace"]
        expect(found and found["trend"], trend, f"the trend for {user}")


def test_a_pace_covers_the_partitions_of_all_brokers(site):
    """The groups have one coordinator, so two of them read only from other brokers."""
    settings = PATIENT | NO_SERVICES | {"offsets.topic.num.partitions": 1}
    nodes = site.new_cluster("spread", settings, is_secured=False)
    names, admin = ["at-1", "at-2", "at-3"], AdminClient(nodes[0].kafka_config())
    new = [NewTopic(name, 1, replica_assignment=[[at + 1]], config={"min.insync.replicas": "1"})
           for at, name in enumerate(names)]
    for created in admin.create_topics(new).values():
        created.result()
    for name in names:
        fill(nodes[0], name, ["x"])
        nodes[0].cli("group", "reset", f"of-{name}", "--topic", name, "--to", "earliest")

    def trends():
        time.sleep(2)
        paces = [ask(node, "group", "describe", f"of-{name}")["pace"]
                 for node, name in zip(nodes, names[1:] + names[:1], strict=True)]
        return [pace and pace["trend"] for pace in paces]

    eventually(trends, 3 * ["stalled"], "the trends", wait_s=120)
