"""What follows a mirror's records: topics, configs, offsets and ACLs. Also `create`'s check."""

import collections
import contextlib
import functools
import json
import os
import re
import shlex
import socket
import struct

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

from tests.clients.differential.connection import Connection
from tests.clients.services.relay import Relay, frame
from tests.clients.services.test_queues import ask, fill, queue, work
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import eventually, expect, side_by_side
from tests.cluster.ports import free_port

# The full form has the full sizes, and adds the steps that wait for long.
QUICK_AND_FULL = pytest.mark.parametrize(
    "is_full", [False, pytest.param(True, marks=pytest.mark.soak)], ids=["quick", "full"])
WAIT_S = 60
OFFSET_FETCH, LIST_GROUPS, API_VERSIONS = 9, 16, 18
# The newest versions of Kafka 2.1, by API key. Its last key is 42.
KAFKA_2_1 = {1: 10, 2: 4, 3: 7, 9: 5, 10: 2, 15: 2, 16: 2, 18: 2, 23: 2, 29: 1, 32: 2}
READS = {*KAFKA_2_1, 50, 60, 69, 74, 77, 90}


class Tap(Relay):
    """Counts a mirror's requests to the source, and can offer it the versions of Kafka 2.1."""

    def __init__(self):
        super().__init__()
        self.counts, self.is_old = collections.Counter(), False

    def serve(self, client, target):
        with (contextlib.suppress(OSError, struct.error), client,
              socket.create_connection(("127.0.0.1", target)) as broker):
            while True:
                broker.sendall(request := frame(client))
                response, api = bytearray(frame(broker)), struct.unpack_from(">h", request, 4)[0]
                if request[14:].startswith(b"corelog-mirror"):
                    self.counts[api] += 1
                    if api == API_VERSIONS and self.is_old:
                        for at in range(11, 11 + 7 * (response[10] - 1), 7):
                            key = struct.unpack_from(">h", response, at)[0]
                            struct.pack_into(">h", response, at + 4, KAFKA_2_1.get(key, -1))
                client.sendall(response)


@pytest.fixture
def pair(site):
    """A source with endless retention behind a tap, and a target."""
    tap = Tap()
    settings = {"log.retention.ms": -1, "advertised.listeners": f"CLIENT://127.0.0.1:{tap.port}"}
    source = site.node("sync-source", NO_SERVICES | settings)
    tap.start(source.ports["client"])
    yield source, site.node("sync-target", NO_SERVICES), tap
    expect(set(tap.counts) - READS, set(), "requests that may write at the source")


class Mirror:
    """Follows the topics that begin with its name, until the end of a `with`."""

    def __init__(self, target, name, address, *flags):
        self.target, self.name = target, name
        self.create = ("mirror", "create", name, "--from", address, "--topics", f"{name}.*", *flags)

    def __enter__(self):
        self.target.cli(*self.create)
        return self

    def __exit__(self, *_):
        self.target.attempt("mirror", "pause", self.name)

    def sync(self):
        """An update waits for a round."""
        self.target.attempt(*self.create)

    def status(self):
        done = self.target.attempt("mirror", "status", self.name, "-o", "json")
        return json.loads(done.stdout)["mirrors"][0]

    def follows(self, call, wanted, what):
        eventually(lambda: self.sync() or call(), wanted, what, wait_s=2 * WAIT_S)

    def reports(self, kind, text):
        def is_reported():
            return any(it["kind"] == kind and text in it["problem"]
                       for it in self.status()["problems"])

        self.follows(is_reported, True, f"{kind} with {text}")


def tapped(pair, name):
    source, target, tap = pair
    return source, target, Mirror(target, name, f"127.0.0.1:{tap.port}")


def refuses(node, arguments, *parts):
    done = node.attempt(*arguments)
    assert done.returncode and all(part in done.stderr for part in parts), (parts, done.stderr)
    return done.stderr


def topic(node, name, records=0, *configs):
    node.cli("topic", "create", name, "--partitions", "1", *(f"--config={it}" for it in configs))
    if records:
        fill(node, name, range(records))


def config(node, name, key, kind="topic"):
    admin = AdminClient(node.kafka_config())
    [found] = admin.describe_configs([ConfigResource(kind, name)]).values()
    return found.result(WAIT_S)[key].value


def consumer(node, group, protocol="classic"):
    settings = {"group.id": group, "group.protocol": protocol, "enable.auto.commit": False}
    return contextlib.closing(Consumer(node.kafka_config() | settings))


def commit(node, group, name, offset):
    with consumer(node, group) as client:
        position = TopicPartition(name, 0, offset, metadata="note", leader_epoch=7)
        client.commit(offsets=[position], asynchronous=False)


def positions(node, groups, name):
    wanted = [{"GroupId": it, "Topics": [{"Name": name, "PartitionIndexes": [0]}]} for it in groups]
    found = Connection(("127.0.0.1", node.ports["client"])).send("OffsetFetch", 8, Groups=wanted)
    return [it["Topics"][0]["Partitions"][0] if it["Topics"] else {} for it in found["Groups"]]


def offsets(node, name, *groups):
    return [one.get("CommittedOffset") for one in positions(node, groups, name)]


def join(client, name):
    client.subscribe([name])
    eventually(lambda: (client.poll(0.05), len(client.assignment()))[1], 1, "the assignment")


def test_topics_and_configs(pair):
    source, target, mirror = tapped(pair, "configs")
    topic(source, "configs", 3, "max.message.bytes=2000000", "flush.ms=77")
    with mirror:
        expect(config(target, "configs", "retention.ms"), "-1", "the source's default")
        expect(config(target, "configs", "max.message.bytes"), "2000000", "the topic's own config")
        mirror.reports("config_omitted", "flush.ms=77")
        topic(source, "configs-new")
        topic(source, "unselected")
        source.cli("topic", "grow", "configs", "--partitions", "3")
        source.cli("config", "set", "topic", "configs", "retention.ms=99999999")
        mirror.follows(lambda: config(target, "configs", "retention.ms"), "99999999", "a change")
        mirror.sync()
        found = AdminClient(target.kafka_config()).list_topics(timeout=WAIT_S).topics
        expect([len(found[it].partitions) for it in ("configs", "configs-new")], [3, 1], "topics")
        assert "unselected" not in found
        expect(target.logged().count("flush.ms=77"), 1, "lines about one problem")


@pytest.mark.soak
def test_a_recreated_topic_changes_nothing(pair):
    source, target, mirror = tapped(pair, "again")
    topic(source, "again", 5)
    commit(source, "again", "again", 2)
    with mirror:
        mirror.follows(lambda: offsets(target, "again", "again"), [2], "the offset")
        source.cli("topic", "delete", "again")
        topic(source, "again", 5, "retention.ms=99999999")
        commit(source, "again", "again", 4)
        mirror.reports("topic_recreated", "again-0")
        mirror.sync()
        kinds = [it["kind"] for it in mirror.status()["problems"]]
        expect(kinds.count("topic_recreated"), 1, "reports of one cause")
        expect(offsets(target, "again", "again"), [2], "the offset")
        expect(config(target, "again", "retention.ms"), "-1", "the retention")


@QUICK_AND_FULL
def test_groups_resume_exactly(pair, is_full):
    source, target, mirror = tapped(pair, "exact")
    end = 1_000_017 if is_full else 1_017
    topic(source, "exact")
    for first in range(0, end, 100_000):
        fill(source, "exact", range(first, min(first + 100_000, end)))
    topic(source, "exact-emptied", 9)
    source.cli("topic", "delete-records", "exact-emptied", "--before", "end")
    commit(source, "behind", "exact", 17)
    commit(source, "ahead", "exact", end + 2)
    commit(source, "emptied", "exact-emptied", 9)
    with mirror:
        both = functools.partial(offsets, target, "exact", "behind", "ahead")
        mirror.follows(both, [17, end], "the offsets")
        mirror.follows(lambda: offsets(target, "exact-emptied", "emptied"), [9], "without records")
        mirror.reports("group_capped", "`ahead`")
        [found], [original] = (positions(it, ["behind"], "exact") for it in (target, source))
        assert "note" in original["Metadata"] and original["CommittedLeaderEpoch"] == 7, original
        expect(found, original | {"CommittedLeaderEpoch": -1}, "the commit")
        with consumer(target, "behind") as client:
            client.subscribe(["exact"])
            expect(client.poll(WAIT_S).value(), b"17", "the first record")
        fill(source, "exact", range(5))
        commit(source, "behind", "exact", 3)
        mirror.follows(both, [3, end + 2], "after a rewind, and with more records")


def test_local_members_keep_only_their_topics(pair):
    source, target, mirror = tapped(pair, "trial")
    names = ("trial-read", "trial-other")
    for name in names:
        topic(source, name, 9)
    groups, clients = ("classic", "consumer"), []

    def found():
        return [offsets(target, name, *groups) for name in names]

    with mirror:
        with contextlib.ExitStack() as members:
            for group in groups:
                client = members.enter_context(consumer(target, group, protocol=group))
                join(client, names[0])
                client.commit(offsets=[TopicPartition(names[0], 0, 2)], asynchronous=False)
                clients.append(client)
                for name in names:
                    commit(source, group, name, 4)
            mirror.follows(found, [[2, 2], [4, 4]], "with members")
            mirror.reports("group_skipped", "`trial-read`")
            clients[0].commit(offsets=[TopicPartition(names[0], 0, 8)], asynchronous=False)
        mirror.follows(found, [[8, 4], [4, 4]], "after the members have left")
        mirror.reports("group_ahead", "`classic`")
        commit(source, "classic", names[0], 5)
        mirror.follows(found, [[5, 4], [4, 4]], "after a commit at the source")


def test_queues(pair):
    source, target, mirror = tapped(pair, "jobs")
    fill(source, queue(source, "jobs", "share.isolation.level=read_uncommitted"), range(3))
    expect(work(source, "jobs", "-n", "3"), ["0", "1", "2"], "at the source")
    fill(source, "jobs", ["next"])
    with mirror:
        mirror.follows(lambda: mirror.status()["lag_records"], 0, "the lag")
        mirror.sync()
        level = config(target, "jobs", "share.isolation.level", "group")
        expect(level, "read_uncommitted", "the group's config")
        expect(work(target, "jobs", "-n", "1"), ["next"], "at the target")


def test_moved_groups_and_resets_outlast_a_restart(pair):
    source, target, mirror = tapped(pair, "moved")
    topic(source, "moved", 9)
    # A local client's offset, the source's while the node is down, and the local one in the end.
    cases = {"stays": (8, 5, 8), "reset": (5, 2, 2), "both": (8, 2, 2), "on": (5, 7, 7)}
    groups = {f"moved-{kind}-{name}": case for kind in ("group", "queue")
              for name, case in cases.items()}

    def reset(node, group, offset, *flags):
        flags += ("--type", "share") if "queue" in group else ()
        [row] = ask(node, "group", "reset", group, "--topic", "moved", "--to", str(offset),
                    *flags)["partitions"]
        return row["before"]

    def found():
        return {group: reset(target, group, 0, "--dry-run") for group in groups}

    for group in groups:
        reset(source, group, 5)
    with mirror:
        mirror.follows(found, dict.fromkeys(groups, 5), "the first offsets")
        for group, (local, _, _) in groups.items():
            reset(target, group, local)
        [moved] = positions(target, ["moved-group-stays"], "moved")
        expect(moved["CommittedLeaderEpoch"], -1, "the local client's leader epoch")
        target.kill()
        for group, (_, original, _) in groups.items():
            reset(source, group, original)
        target.start()
        wanted = {group: last for group, (_, _, last) in groups.items()}
        mirror.follows(found, wanted, "after the restart")
        mirror.reports("group_ahead", "`moved-queue-stays`")
        expect(found(), wanted, "after a further round")
        for group in groups:
            reset(source, group, 3)
        mirror.follows(found, dict.fromkeys(groups, 3), "after a later reset")


@QUICK_AND_FULL
def test_a_source_with_the_versions_of_kafka_2_1(pair, is_full):
    source, target, mirror = tapped(pair, "old")
    tap = pair[2]
    topic(source, "old", 9)
    commit(source, "old", "old", 6)
    tap.is_old = True
    try:
        with mirror:
            mirror.follows(lambda: offsets(target, "old", "old"), [6], "the offset")
            assert config(target, "old", "mirror.source").endswith("/"), "a topic id"
            if is_full:
                target.cli("mirror", "promote", "old")
    finally:
        tap.is_old = False


@pytest.mark.soak
def test_obstacles_to_a_promotion(pair):
    source, target, mirror = tapped(pair, "last")
    topic(source, "last", 9)
    topic(source, "last-other")
    promote = ("mirror", "promote", "last", "--topics", "last", "--wait", "8s")
    with mirror, consumer(source, "elsewhere") as elsewhere:
        commit(source, "elsewhere", "last", 1)
        join(elsewhere, "last-other")
        commit(source, "far", "last", 99)
        producer = Producer(source.kafka_config() | {"transactional.id": "last"})
        producer.init_transactions(WAIT_S)
        producer.begin_transaction()
        commit(source, "open", "last", 1)
        with consumer(source, "open") as client:
            group = client.consumer_group_metadata()
            producer.send_offsets_to_transaction([TopicPartition("last", 0, 5)], group, WAIT_S)
        with consumer(source, "one") as one, consumer(source, "two", "consumer") as two:
            join(one, "last")
            join(two, "last")
            refuses(target, promote, "`one` still has members", "`two` still has members",
                    "`far` is at offset 99", "open transaction")
        producer.commit_transaction(WAIT_S)
        commit(source, "far", "last", 9)
        target.cli(*promote[:-2])
        commit(source, "far", "last", 0)
        mirror.sync()
        expect(offsets(target, "last", "far", "open", "elsewhere"), [9, 5, 1], "the offsets")


@pytest.mark.soak
def test_adoption(pair):
    source, target, mirror = tapped(pair, "back")
    for name in ("back", "back-forked", "back-purged"):
        topic(target, name, 5)
    with Mirror(source, "back", target.bootstrap) as there:
        there.follows(lambda: there.status()["lag_records"], 0, "the lag")
        source.cli("mirror", "failover", "back")
    fill(source, "back", ["new"])
    fill(source, "back-forked", ["new"])
    fill(target, "back-forked", ["unmirrored"])
    fill(source, "back-purged", ["new"])
    for node in (source, target):
        node.cli("topic", "delete-records", "back-purged", "--before", "end")
    refuses(target, mirror.create, "already exist", "`back`", "--adopt")
    adopt = (*mirror.create, "--adopt")
    error = refuses(target, adopt, "cannot be adopted: `back-forked`")
    export, delete = map(shlex.split, re.findall(r"`corelog ([^`>]*)", error))
    assert "unmirrored" in target.cli(*export)
    target.cli(*delete)
    refuses(target, adopt, "`back-purged`", "needs no export", "for each, delete")
    target.cli("topic", "delete", "back-purged")
    expect(ask(target, *adopt)["adopted"], ["back"], "the adopted topics")
    with mirror:
        for name in ("back", "back-forked"):
            eventually(lambda it=name: target.cli("consume", it).split()[4:], ["4", "new"], name)


@pytest.mark.soak
def test_offsets_outlast_the_local_retention(site, pair):
    source = pair[0]
    brief = {"offsets.retention.minutes": 1, "offsets.retention.check.interval.ms": 200}
    target = site.node("sync-brief", NO_SERVICES | brief)
    topic(source, "kept", 5)
    commit(source, "kept", "kept", 2)

    def local_offset():
        kept, local = offsets(target, "kept", "kept", "local")
        expect(kept, 2, "the mirrored offset")
        return local

    with Mirror(target, "kept", source.bootstrap) as mirror:
        mirror.follows(lambda: offsets(target, "kept", "kept"), [2], "the offset")
        commit(target, "local", "kept", 1)
        eventually(local_offset, -1, "a younger local offset", wait_s=3 * WAIT_S)


@pytest.mark.soak
def test_a_cluster_replicates_copies(site, pair):
    source = pair[0]
    nodes = site.new_cluster("sync", NO_SERVICES | {"default.replication.factor": None})
    topic(source, "wide", 9)
    for number in range(6):
        commit(source, f"wide-{number}", "wide", number)
    admin = AdminClient(nodes[0].kafka_config())
    nodes[2].kill()
    eventually(lambda: len(admin.list_topics(timeout=WAIT_S).brokers), 2, "the live brokers")
    with Mirror(nodes[0], "wide", source.bootstrap):
        eventually(lambda: "wide" in admin.list_topics(timeout=WAIT_S).topics, True, "the topic")
        found = admin.list_topics(timeout=WAIT_S).topics["wide"]
        expect(len(found.partitions[0].replicas), 3, "the replicas")
        nodes[0].cli("mirror", "promote", "wide")
    for number in range(6):
        with consumer(nodes[0], f"wide-{number}") as client:
            [found] = client.committed([TopicPartition("wide", 0)], WAIT_S)
            expect(found.offset, number, "the offset")


def test_refused_settings(site, pair):
    source, target, mirror = tapped(pair, "taken")
    nowhere = f"127.0.0.1:{free_port()}"
    astray = site.node("sync-astray", NO_SERVICES | {"advertised.listeners": f"CLIENT://{nowhere}"})
    topic(source, "taken")
    topic(source, "free")
    with mirror:
        for name, address, flags, text in [
            ("new", nowhere, [], nowhere),
            ("new", astray.bootstrap, [], "advertise"),
            ("new", target.bootstrap, [], "own id"),
            ("taken", astray.bootstrap, [], "but the mirror follows"),
            ("new", source.bootstrap, ["--topics", "fre"], "no topic that matches"),
            ("new", source.bootstrap, ["--topics", "taken"], "belongs to mirror `taken`"),
            ("new", source.bootstrap, ["--topics", "free", "--acls"], "no authorizer"),
        ]:
            refuses(target, ("mirror", "create", name, "--from", address, *flags), text)


@QUICK_AND_FULL
def test_rights_and_acls(site, is_full):
    source, target = (site.node(f"sync-acls-{it}", NO_SERVICES, is_secured=True) for it in "ab")
    login = ("--from-config", source.command(user="alice")[-1], "--acls")
    mirror = Mirror(target, "shop", source.bootstrap, *login)
    topic(source, "shop", 3)
    topic(source, "till")
    commit(source, "billing", "shop", 1)
    for text, *grant in [
        ("lacks Describe", "describe", "--topic", "shop", "--topic", "till"),
        ("Read on topic `shop`", "read", "--topic", "*"),
        ("DescribeConfigs on topic `shop`", "describe-configs", "--topic", "*"),
        ("lacks Describe on the cluster", "describe", "--cluster"),
        ("Describe on group `billing`", "describe", "--group", "*"),
    ]:
        refuses(target, mirror.create, text)
        source.allow("alice", "--operation", *grant)
    target.allow("erin", "--operation", "read", "--topic", "local")
    refuses(target, mirror.create, "would delete", "User:erin")
    source.allow("erin", "--operation", "read", "--topic", "local")
    source.allow("bob", "--producer", "--topic", "shop")
    source.cli("user", "add", "carol", env=os.environ | {"CORELOG_NEW_PASSWORD": "carol's secret"})

    def listed():
        return target.cli("acl", "list").lower()

    with mirror:
        assert "erin" in listed() and "cluster" not in listed(), listed()
        mirror.reports("user_missing", "`carol`")
        refuses(target, Mirror(target, "till", source.bootstrap, *login).create, "already follow")
        source.cli("acl", "remove", "--principal", "erin", "--yes")
        mirror.follows(lambda: "erin" in listed(), False, "a removed ACL")
        if is_full:
            source.cli("acl", "remove", "--principal", "alice", "--cluster", "--yes")
            mirror.reports("denied", "the cluster")
            source.allow("alice", "--operation", "describe", "--cluster")
        topic(source, "shop-moved")
        source.allow("dave", "--consumer", "--topic", "shop", "--group", "billing")
        mirror.follows(lambda: (len(mirror.status()["topics"]), "dave" in listed()), (2, True),
                       "a topic and a right")
        said = target.cli("mirror", "failover", "shop", "--topics", "shop-moved")
        assert "still follows the source" in said, said
        target.cli("topic", "create", "successor")
        target.allow("erin", "--consumer", "--topic", "shop-moved", "--topic", "successor",
                     "--group", "moved")
        source.cli("acl", "remove", "--principal", "dave", "--yes")
        mirror.follows(lambda: "dave" in listed(), False, "a revocation after a seal")
        mirror.reports("acl_omitted", "`User:erin` on group `moved`")
        target.cli("topic", "delete", "shop-moved")
        mirror.follows(lambda: "shop-moved" in listed(), False, "a topic that is mirrored again")
        assert "successor" in listed() and "moved" in listed(), "a local application lost its ACLs"
        target.cli("mirror", "failover", "shop")
    target.cli("produce", "shop", input="written\n", user="bob")
    back = ("--from-config", target.command()[-1], "--acls", "--adopt")
    source.cli(*Mirror(source, "shop", target.bootstrap, *back).create)


@pytest.mark.soak
def test_many_groups_take_few_requests(pair):
    source, target, mirror = tapped(pair, "many")
    tap, count = pair[2], 10_000
    groups = [f"many-{number}" for number in range(count)]
    topic(source, "many", count)
    commit(source, groups[0], "many", 0)

    def commit_from(first):
        connection = Connection(("127.0.0.1", source.ports["client"]))
        for number in range(first, count, 10):
            topics = [{"Name": "many", "Partitions": [{"CommittedOffset": number}]}]
            connection.send("OffsetCommit", 9, GroupId=groups[number], Topics=topics)

    def written():
        partitions = ask(target, "topic", "describe", "__consumer_offsets")["partitions"]
        return sum(partition["latest"] for partition in partitions)

    def next_round():
        """The source's OffsetFetch requests, when the next round begins."""
        rounds = tap.counts[LIST_GROUPS]
        eventually(lambda: tap.counts[LIST_GROUPS] > rounds, True, "a round", wait_s=5 * WAIT_S)
        return tap.counts[OFFSET_FETCH]

    with mirror:
        eventually(lambda: mirror.status()["lag_records"], 0, "the lag")
        side_by_side([functools.partial(commit_from, first) for first in range(10)])
        next_round()
        before, records = next_round(), written()
        requests = next_round() - before
        assert 0 < requests <= count / 100, requests
        assert written() - records < 10, "unchanged offsets were committed"
        expect(mirror.status()["groups"], count, "the groups")
        expect(offsets(target, "many", *groups), list(range(count)), "the offsets")
