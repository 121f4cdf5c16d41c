"""What a seal and the way back leave of configs, offsets and records."""

import contextlib
import re

from confluent_kafka import Producer

from tests.clients.differential.connection import Connection
from tests.clients.services.test_mirror_commands import (
    await_copy,
    ends,
    mirror,
    open_transaction,
    refused,
    status,
)
from tests.clients.services.test_mirror_sync import commit, config, offsets, topic
from tests.clients.services.test_queues import ask, fill, work
from tests.clients.services.test_restore import settings as with_store
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import eventually, expect, side_by_side


@contextlib.contextmanager
def sites(site, name, east=None, west=None):
    nodes = [site.node(f"{name}-{side}", NO_SERVICES | (own or {}), starts=False)
             for side, own in (("east", east), ("west", west))]
    try:
        side_by_side([node.start for node in nodes])
        yield nodes
    finally:
        for node in nodes:
            node.kill()


def follow(source, copy, *topics, flags=""):
    """Creates or updates the mirror, which waits for a round."""
    created = mirror(copy, f"create m --from={source.bootstrap} {flags}")
    for name in topics:
        await_copy(source, copy, name)
    return created


def fail_over(node):
    mirror(node, "failover m")
    mirror(node, "delete m")


def overrides(node, name):
    lines = node.cli("config", "get", "topic", name).splitlines()
    own = [line.split()[0] for line in lines if line.endswith("(topic)")]
    return [name for name in own if not name.startswith("mirror.")]


def committed(node, name):
    return node.cli("consume", name, "--isolation-level=read_committed").split()


def kept(node):
    return b"".join(file.read_bytes() for file in node.data.glob("truncated/*/*.log"))


def test_a_refused_cleanup_policy_blocks_the_promotion_and_keeps_the_records(site):
    with sites(site, "policy", west=with_store(site, "policy-store")) as (east, west):
        topic(east, "t", 0, "retention.ms=99999999")
        follow(east, west)
        west.cli("config", "set", "topic", "t", "remote.storage.enable=true")
        east.cli("config", "set", "topic", "t", "cleanup.policy=compact")
        refused(west, "promote m --wait=7s", "config_refused", "cleanup.policy")
        eventually(lambda: status(west)["is_healthy"], False, "the health")
        fail_over(west)
        expect(config(west, "t", "retention.ms"), "-1", "the retention after a failover")


def test_topics_follow_the_defaults_after_the_way_back(site):
    with sites(site, "defaults", west={"log.retention.ms": 5_000_000}) as (east, west):
        topic(east, "plain", 1)
        topic(east, "own", 1, "retention.ms=604800000", "segment.ms=604800000")
        follow(east, west, "plain", "own")
        expect(config(west, "plain", "retention.ms"), "604800000", "the source's default")
        fail_over(west)
        follow(west, east, flags="--adopt")
        fail_over(east)
        expect([overrides(east, "plain"), overrides(east, "own")],
               [[], ["retention.ms", "segment.ms"]], "the overrides")
        east.cli("config", "set", "broker", "all", "log.retention.ms=2592000000")
        expect(config(east, "plain", "retention.ms"), "2592000000", "a later default")


def test_a_first_copy_that_retention_overtakes_starts_again(site):
    with sites(site, "first") as (east, west):
        topic(east, "t")
        for _ in range(5):
            fill(east, "t", ["x" * 50_000], "--compression=none")
        follow(east, west, flags="--limit=1KiB")
        eventually(lambda: ends(west, "t"), [1], "the first record")
        east.cli("topic", "delete-records", "t", "--before", "4")
        mirror(west, "limit m none")
        await_copy(east, west, "t")
        # A read fails if the start moves while it runs.
        eventually(lambda: len(west.attempt("consume", "t").stdout.split()), 1, "the records")


def log_starts(node, *names):
    return [ask(node, "topic", "describe", name)["partitions"][0]["earliest"] for name in names]


def held_by(node):
    notes = [one["problem"] for one in status(node)["problems"] if one["kind"] == "group_held"]
    return re.findall(r"of `(\w+)`", "".join(notes))


def test_offsets_wait_for_their_output(site):
    with sites(site, "held") as (east, west):
        for name in ("in", "moved", "out"):
            topic(east, name, 9)
            commit(east, "g", name, 2)
        follow(east, west, "in", "moved", "out")
        eventually(lambda: offsets(west, "in", "g"), [2], "the first offset")

        # The copy has the output, but not its outcome.
        producer = open_transaction(east, "out")
        await_copy(east, west, "out")
        for group, name in (("g", "in"), ("new", "in"), ("g", "moved")):
            commit(east, group, name, 4)
        for name in ("in", "moved"):
            east.cli("topic", "delete-records", name, "--before", "4")
        follow(east, west)
        expect((offsets(west, "in", "g", "new"), held_by(west)), ([2, 0], ["out"]), "undecided")
        mirror(west, "promote m --topics=moved")
        expect([offsets(west, name, "g") for name in ("in", "moved")], [[2], [4]], "promoted")
        expect(log_starts(west, "in", "moved"), [0, 4], "the starts while an offset is held")
        producer.commit_transaction(60)
        eventually(lambda: follow(east, west) and offsets(west, "in", "g"), [4], "decided")
        eventually(lambda: log_starts(west, "in"), [4], "the start afterwards")

        mirror(west, "limit m 1KiB")
        for _ in range(5):
            fill(east, "out", ["x" * 100_000], "--compression=none")
        commit(east, "g", "in", 7)
        eventually(lambda: held_by(west), ["out"], "the cause")
        east.kill()
        first, later = (mirror(west, "failover m") for _ in range(2))
        expect(offsets(west, "in", "g"), [4], "the offset after a failover")
        expect([one["lag_seconds"] > 0 for one in first["losses"]], [True] * 2, "the lags")
        expect(later["losses"], first["losses"], "the losses in a later run")


def test_a_failover_raises_offsets_that_the_log_start_has_passed(site):
    with sites(site, "passed") as (east, west):
        for name in ("in", "out"):
            topic(east, name, 9)
        topic(west, "own", 9)
        commit(west, "behind", "own", 1)
        west.cli("topic", "delete-records", "own", "--before", "5")
        east.cli("topic", "delete-records", "in", "--before", "5")
        for group, offset in (("behind", 2), ("ahead", 7)):
            commit(east, group, "in", offset)
        follow(east, west, "in", "out")
        eventually(lambda: offsets(west, "in", "behind", "ahead"), [2, 7], "the offsets")
        eventually(lambda: log_starts(west, "in"), [5], "the start of the copy")
        east.kill()
        for flags, expected in (("--dry-run", 2), ("--topics=out", 2), ("", 5)):
            problems = mirror(west, f"failover m {flags}")["problems"]
            expect(offsets(west, "in", "behind", "ahead"), [expected, 7], f"after `{flags}`")
        [raised] = [one["problem"] for one in problems if one["kind"] == "group_raised"]
        assert "behind" in raised and "ahead" not in raised, raised
        expect(offsets(west, "own", "behind"), [1], "the offset in a local topic")


def test_offsets_that_the_source_deletes_are_deleted(site):
    def start(node, to, *flags):
        reset = ("group", "reset", "queue", "--type=share", "--topic=t", f"--to={to}", *flags)
        return ask(node, *reset)["partitions"][0]["before"]

    with sites(site, "deleted") as (east, west):
        for name in "tu":
            topic(east, name, 9)
        for group, name in (("gone", "t"), ("part", "t"), ("part", "u"), ("moved", "t")):
            commit(east, group, name, 4)
        start(east, 4)
        follow(east, west, "t", "u")
        groups = ("gone", "part", "moved", "local")

        def found():
            return [offsets(west, "t", *groups), offsets(west, "u", "part"),
                    start(west, 0, "--dry-run")]

        eventually(found, [[4, 4, 4, -1], [4], 4], "the first offsets")
        commit(west, "moved", "t", 8)
        commit(west, "local", "t", 2)
        for group in ("gone", "moved", "queue"):
            east.cli("group", "delete", group)
        deletion = {"GroupId": "part", "Topics": [{"Name": "t", "Partitions": [{}]}]}
        Connection(("127.0.0.1", east.ports["client"])).send("OffsetDelete", 0, **deletion)
        mirror(west, "promote m")
        expect(found(), [[-1, -1, 8, 2], [4], None], "the offsets after the promotion")


def test_a_rewind_on_the_standby_comes_back(site):
    with sites(site, "rewind") as (east, west):
        topic(east, "t", 9)
        commit(east, "g", "t", 6)
        follow(east, west, "t")
        eventually(lambda: offsets(west, "t", "g"), [6], "the offset")
        fail_over(west)
        commit(west, "g", "t", 2)
        follow(west, east, flags="--adopt")
        eventually(lambda: offsets(east, "t", "g"), [2], "the rewound offset", wait_s=30)
        # The standby's mark from before its failover names the offset that the group gets again.
        fail_over(east)
        commit(west, "g", "t", 9)
        commit(east, "g", "t", 6)
        follow(east, west, flags="--adopt")
        eventually(lambda: offsets(west, "t", "g"), [6], "the offset after a drill", wait_s=30)


def diverge(east, west):
    """Each site gets records that the other lacks, and east commits what west has aborted."""
    for name in ("plain", "txn", "empty"):
        topic(east, name)
    fill(east, "plain", range(500))
    fill(east, "txn", ["before"])
    producer = Producer(east.kafka_config() | {"transactional.id": "x", "log_level": 0})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("txn", "undecided", partition=0)
    producer.flush()
    follow(east, west, "plain", "txn")
    fail_over(west)
    producer.commit_transaction(60)
    for name in ("plain", "txn", "empty"):
        fill(west, name, ["new", "newer"])
    for name in ("plain", "empty"):
        fill(east, name, ["stray"], "--compression=none")


def go_back(east, west):
    back = f"create m --from={west.bootstrap} --adopt"
    refused(east, back, "cannot be adopted", "--set-aside")

    def tails(line):
        return [(one["topic"], one["from"], one["end"]) for one in mirror(east, line)["set_aside"]]

    wanted = [("empty", 0, 1), ("plain", 500, 501), ("txn", 2, 3)]
    expect(tails(f"{back} --set-aside --dry-run"), wanted, "the preview")
    expect(ends(east, "plain"), [501], "the end after a dry run")
    expect(tails(f"{back} --set-aside"), [*wanted[:2], ("txn", 1, 3)], "what was set aside")
    for name in ("plain", "txn", "empty"):
        await_copy(west, east, name)
        eventually(lambda it=name: committed(east, it), committed(west, name), name)
    expect(tails(f"{back} --set-aside"), [], "a second run")


def test_only_the_divergent_end_is_set_aside(site):
    with sites(site, "tail") as (east, west):
        diverge(east, west)
        east.cli("config", "set", "group", "q", "share.auto.offset.reset=earliest")
        expect(work(east, "empty", "-n", "1", group="q"), ["stray"], "a job")
        commit(east, "local", "plain", 501)
        go_back(east, west)
        expect(offsets(east, "plain", "local"), [500], "a group that only this site has")
        expect(kept(east).count(b"stray"), 2, "the records in truncated/")
        status = east.attempt("cluster", "status", "-o", "json")
        assert status.returncode == 10 and "committed_records_truncated" in status.stdout, status
        assert east.metric("corelog_mirror_copied_bytes_total") < 1000, "a topic was copied again"
        expect(work(east, "empty", "-n", "1", "--idle=60s", group="q"), ["new"], "its successor")
        east.broker.restart()
        expect(committed(east, "plain")[499:], ["499", "new", "newer"], "after a restart")


def test_a_replica_that_is_down_sets_its_end_aside_later(site):
    nodes = site.new_cluster("tail", NO_SERVICES, is_secured=False)
    west = site.node("tail-standby", NO_SERVICES)
    diverge(nodes[0], west)
    nodes[2].broker.stop()
    go_back(nodes[0], west)
    nodes[2].start()
    for node in nodes:
        eventually(lambda it=node: kept(it).count(b"stray"), 2, "the records in truncated/")
    eventually(lambda: nodes[0].attempt("cluster", "verify").returncode, 0, "equal replicas")
    # The copy sets its retention until the defaults of the returning broker are known.
    eventually(lambda: overrides(nodes[0], "plain"), [], "the overrides")
    nodes[0].cli("config", "set", "broker", "3", "log.retention.ms=99999999")
    eventually(lambda: overrides(nodes[0], "plain"), ["retention.ms"], "with a shorter default")


def test_an_end_stays_if_compaction_may_have_used_it(site):
    with sites(site, "compacted") as (east, west):
        topic(east, "t", 0, "cleanup.policy=compact", "segment.ms=1")
        fill(east, "t", ["old"], "--key=k")
        follow(east, west, "t")
        fail_over(west)
        fill(west, "t", ["new"], "--key=other")
        for value in ("stray", "another"):
            fill(east, "t", [value], f"--key={value}")
        commit(east, "g", "t", 3)
        for flags in ("--dry-run", ""):
            back = f"create m --from={west.bootstrap} --adopt --set-aside {flags}"
            refused(east, back, "compaction")
        expect((offsets(east, "t", "g"), mirror(east, "status")["mirrors"]), ([3], []), "the rest")
        expect(committed(east, "t"), ["old", "stray", "another"], "the records")


def test_a_tiered_end_is_set_aside_unless_the_store_has_it(site):
    without_backups = with_store(site, "tiered-store") | {"remote.log.backup.interval.ms": -1}
    with sites(site, "tiered", east=without_backups) as (east, west):
        def roll(name):
            """Has the store take all but the last record."""
            east.cli("config", "set", "topic", name, "segment.ms=1")
            fill(east, name, ["rolled"])
            east.cli("config", "set", "topic", name, "--unset=segment.ms")

        for name in ("local", "stored"):
            topic(east, name, 3, "remote.storage.enable=true")
            roll(name)
        follow(east, west, "local", "stored")
        fail_over(west)
        for name in ("local", "stored"):
            fill(west, name, ["new"])
            fill(east, name, ["stray"], "--compression=none")
        roll("stored")
        back = f"create m --from={west.bootstrap} --adopt --set-aside"
        preview = ("mirror", *back.split(), "--dry-run")
        eventually(lambda: "remote store" in east.attempt(*preview).stderr, True, "the refusal")
        [tail] = mirror(east, f"{back} --topics=local")["set_aside"]
        expect((tail["from"], tail["end"], kept(east).count(b"stray")), (4, 5, 1), "the end")
        eventually(lambda: committed(east, "local"), committed(west, "local"), "the records")
