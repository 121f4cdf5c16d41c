"""`corelog mirror` between Corelog nodes. Each promotion takes 5 s, so most tests are long."""

import contextlib
import json
import signal
import subprocess
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.clients.services.nodes import PASSWORDS
from tests.clients.services.test_queues import fill
from tests.clients.suite.report import eventually, expect, side_by_side
from tests.cluster.ports import free_port


@contextlib.contextmanager
def pair(site, name, *topics, is_secured=False):
    """A source whose topics have the records a and b in the first of two partitions, and an empty
    node."""
    nodes = [site.node(f"mirror-{name}-{side}", None, is_secured, False) for side in "ab"]
    try:
        side_by_side([node.start for node in nodes])
        for topic in topics:
            nodes[0].cli("topic", "create", topic, "--partitions=2")
            fill(nodes[0], topic, "ab", "--partition=0")
        yield nodes
    finally:
        for node in nodes:
            node.kill()


def mirror(node, line, code=0, user="admin"):
    done = node.attempt("mirror", *line.split(), "--json", user=user)
    assert done.returncode == code and done.stdout, (line, done.stderr, done.stdout)
    return json.loads(done.stdout)


def refused(node, line, *parts, code=1, user="admin"):
    done = node.attempt("mirror", *line.split(), user=user)
    assert done.returncode == code and all(part in done.stderr for part in parts), (
        line, done.returncode, done.stderr, done.stdout)


def status(node):
    return json.loads(node.attempt("mirror", "status", "m", "--json").stdout)["mirrors"][0]


def states(node):
    return {one["topic"]: one["state"] for one in status(node)["topics"] if one["topic"][0] != "_"}


def ends(node, topic):
    found = node.attempt("topic", "describe", topic, "-o", "json").stdout
    return found and [one["latest"] for one in json.loads(found)["partitions"]]


def await_copy(source, copy, topic):
    eventually(lambda: ends(copy, topic), ends(source, topic), f"the copy of {topic}")


def is_writable(node, topic):
    done = node.attempt("produce", topic, "--partition=0", input="x\n")
    assert done.returncode == 0 or "POLICY_VIOLATION" in done.stderr, done.stderr
    return done.returncode == 0


def open_transaction(node, topic):
    producer = Producer(node.kafka_config() | {"transactional.id": topic, "log_level": 0})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, "open", partition=0)
    producer.flush()
    return producer


def stored(node):
    return [line for line in node.cli("config", "get", "broker", "all").splitlines()
            if line.startswith("mirror.")]


def test_wrong_flags(site):
    node, closed = site.plain, f"127.0.0.1:{free_port()}"
    for line, code, part in (
        ("create m", 2, "needs --from"),
        (f"create a.b --from={closed}", 2, "letters, digits"),
        ("create m --from=127.0.0.1", 2, "HOST:PORT"),
        (f"create m --from={closed} --topics=*", 2, "--topics"),
        (f"create m --from={closed} --from-config={site.directory}/absent", 2, "absent"),
        (f"create m --from={closed} --limit=0", 2, "above 0"),
        ("limit m 1MB", 2, "`none`"),
        ("promote m --wait=soon", 2, "--wait"),
        ("failover m --topics=", 2, "empty"),
        ("failover m --topics=a)|(b", 2, "--topics"),
        ("limit m none", 1, "no mirror `m`"),
        *((f"{verb} m", 1, "no mirror `m`")
          for verb in ("status", "promote", "failover", "pause", "resume", "delete")),
    ):
        refused(node, line, part, code=code)
    expect(mirror(node, "status"), {"mirrors": []}, "the mirrors")


def test_from_creation_through_a_failover_to_deletion(site):
    with pair(site, "life", "t", "t2") as (source, copy):
        refused(copy, f"create m --from={copy.bootstrap}", "own_cluster")
        create = f"create m --from={source.bootstrap} --topics=t --limit=1MiB"
        expect(mirror(copy, f"{create} --dry-run")["topics"], {"t": 2}, "the selection")
        expect(stored(copy), [], "the configs after a dry run")
        mirror(copy, create)
        expect((states(copy), is_writable(copy, "t")), ({"t": "copying"}, False), "the copy")
        for verb in ("describe", "retention"):
            assert "mirrored by `m`" in copy.cli("topic", verb, "t")
        assert not mirror(copy, "create m --topics=t.*")["is_new"]
        expect(status(copy)["limit_bytes_per_second"], 1 << 20, "the limit after an update")
        mirror(copy, "limit m none")
        expect(status(copy)["limit_bytes_per_second"], None, "the limit")
        mirror(copy, "pause m")
        expect(states(copy), {"t": "paused", "t2": "paused"}, "a paused mirror")
        refused(copy, "promote m", "corelog mirror resume m")
        refused(copy, "delete m", "2 mirrored topics (t, t2)")
        refused(copy, "failover m --topics=2", "matches no whole name")
        assert "copied again" in copy.cli("topic", "delete", "t2")
        producer = open_transaction(source, "t")
        mirror(copy, "resume m")
        for topic in ("t", "t2"):
            await_copy(source, copy, topic)
        assert "t2-1" in copy.attempt("mirror", "status", "--partitions").stdout
        source.kill()
        del producer
        done = mirror(copy, "failover m")
        aborted = [(one["topic"], one["start_offset"]) for one in done["aborted_transactions"]]
        expect((done["failed_over"], aborted), (["t", "t2"], [("t", 2)]), "the failover")
        assert is_writable(copy, "t")
        expect(ends(copy, "t"), [5, 0], "the ends after a marker and a record")
        expect(mirror(copy, "failover m")["sealed_before"], ["t", "t2"], "a second failover")
        expect(mirror(copy, "status")["mirrors"][0]["state"], "sealed", "the state")
        for line in ("resume m", create):
            refused(copy, line, "corelog mirror delete m")
        mirror(copy, "delete m")
        expect(stored(copy), [], "the configs of a deleted mirror")


def test_a_topic_whose_mirror_is_missing_is_shown_and_fails_over(site):
    node = site.plain
    node.cli("topic", "create", "orphan", "--config=mirror.name=gone")
    shown = node.attempt("mirror", "status")
    expect(mirror(node, "failover gone")["failed_over"], ["orphan"], "the failover")
    assert is_writable(node, "orphan")
    assert shown.returncode == 10 and "corelog mirror failover gone" in shown.stdout, shown


@pytest.mark.soak
def test_a_promotion_and_the_way_back(site):
    with pair(site, "back", "t", "u") as (east, west):
        mirror(west, f"create m --from={east.bootstrap} --topics=[tuv]")
        expect(mirror(west, "promote m --topics=u")["promoted"], ["u"], "a part")
        expect(states(west), {"t": "copying", "u": "promoted"}, "the states")
        east.cli("topic", "create", "v")
        east.cli("topic", "grow", "t", "--partitions=3")
        fill(east, "t", "c", "--partition=2")
        expect(mirror(west, "promote m")["promoted"], ["t", "v"], "the rest, with the new topic")
        expect(ends(west, "t"), [2, 0, 1], "the ends at the promotion")
        assert is_writable(west, "t") and is_writable(east, "u")
        expect(mirror(west, "promote m")["sealed_before"], ["t", "u", "v"], "a second run")
        back = f"create m --from={west.bootstrap}"
        refused(east, back, "topic_exists", "--adopt")
        refused(east, f"{back} --adopt", "diverged")
        expect(stored(east), [], "the configs after a refusal")
        expect(mirror(east, f"{back} --adopt --topics=t|v")["adopted"], ["t", "v"], "the adoption")
        assert not is_writable(east, "t")
        mirror(east, "promote m")
        expect(ends(east, "t"), [3, 0, 1], "the ends after the way back")
        mirror(west, "delete m")
        again = f"create m --from={east.bootstrap} --adopt --topics=t|v"
        refused(west, again, "an earlier mirror `m` has sealed 1 topic (u)")
        west.cli("topic", "delete", "u")
        mirror(west, again)
        expect(states(west), {"t": "copying", "v": "copying"}, "a mirror of the same name")


@pytest.mark.soak
def test_a_timeout_names_partitions_and_groups(site):
    with pair(site, "timeout", "t", "gone") as (source, copy):
        mirror(copy, f"create m --from={source.bootstrap}")
        producer = open_transaction(source, "t")
        await_copy(source, copy, "t")
        refused(copy, "promote m --wait=1s", "a transaction is open in 1 partition (t-0)")
        producer.commit_transaction(60)
        group = {"group.id": "busy\x1b[2J\nforged", "auto.offset.reset": "earliest"}
        group["enable.auto.commit"] = False
        with contextlib.closing(Consumer(source.kafka_config() | group)) as consumer:
            consumer.subscribe(["t"])
            consumer.commit(consumer.poll(60), asynchronous=False)
            refused(copy, "promote m --wait=3s", r"busy\u{1b}[2J\nforged", "--ignore-groups")
            expect(states(copy), {"gone": "copying", "t": "copying"}, "the states after a timeout")
            source.cli("topic", "delete", "gone")
            source.cli("topic", "create", "gone", "--partitions=2")
            eventually(lambda: states(copy)["gone"], "stopped", "a topic that was created again")
            mirror(copy, "status", code=10)
            refused(copy, "promote m --wait=1h", "the copy has stopped", "gone-")
            mirror(copy, "promote m --topics=t --ignore-groups")
        with contextlib.closing(Consumer(copy.kafka_config() | group)) as consumer:
            expect(consumer.committed([TopicPartition("t", 0)], 60)[0].offset, 1, "the offset")


@pytest.mark.soak
def test_a_failover_reports_the_lag_of_a_limited_mirror_whose_source_hangs(site):
    with pair(site, "limit", "t") as (source, copy):
        fill(source, "t", ["x" * 10_000] * 3000, "--partition=0", "--compression=none")
        mirror(copy, f"create m --from={source.bootstrap} --topics=t --limit=20KiB")
        refused(copy, "promote m --wait=3s", "(behind)", "t-0")
        source.broker.process.send_signal(signal.SIGSTOP)
        assert "may be lost" in copy.cli("mirror", "failover", "m", "--dry-run")
        worst = mirror(copy, "failover m")["losses"][0]
        expect(worst["lag_records"], 3002 - ends(copy, "t")[0], "the loss")
        assert worst["lag_records"] > 0 and worst["contact_age_seconds"] > 0, worst
        assert is_writable(copy, "t")


@pytest.mark.soak
def test_rights_credentials_and_the_audit_log(site):
    with pair(site, "rights", "t", is_secured=True) as (source, copy):
        create = f"create m --from={source.bootstrap} --from-config="
        copy.allow("alice", "--cluster", "--operation=describe", "--operation=describe-configs")
        copy.allow("bob", "--cluster", "--operation=alter", "--operation=alter-configs")
        refused(copy, create + source.command(user="nobody")[-1], "denied")
        create += source.command()[-1]
        refused(copy, create, "ALTER and ALTER_CONFIGS", user="alice")
        mirror(copy, create, user="bob")
        copy.await_log("User:bob", "mirror.m.credentials")
        refused(copy, f"create m --from=127.0.0.1:{free_port()}", "--from-config again", code=2)
        mirror(copy, f"create m --from={source.bootstrap} --limit=9MiB")
        refused(copy, "status", "DESCRIBE and DESCRIBE_CONFIGS", user="nobody")
        shown = str(mirror(copy, "status", user="alice")) + str(stored(copy))
        for line in ("pause m", "resume m", "limit m none", "promote m", "failover m", "delete m"):
            refused(copy, line, "AUTHORIZATION_FAILED", user="alice")
        refused(copy, "failover m", "ALTER_CONFIGS on the topic", user="bob")
        expect(status(copy)["state"], "active", "the state after the denials")
        copy.allow("bob", "--topic=*", "--operation=alter-configs")
        refused(copy, "failover m", "DESCRIBE and ALTER_CONFIGS on the topic", user="bob")
        copy.allow("bob", "--topic=*", "--operation=describe")
        mirror(copy, "failover m", user="bob")
        copy.await_log("User:bob", "'t'", "mirror.sealed")
        mirror(copy, "delete m", user="bob")
        expect(stored(copy), [], "the configs of a deleted mirror")
        assert PASSWORDS["admin"] not in shown + copy.logged()


@pytest.mark.soak
def test_schemas_follow_and_ids_leap_at_each_failover(site):
    def register(node, name):
        schema = json.dumps({"type": "fixed", "name": name, "size": 1})
        return node.registry.post(f"/subjects/{name}/versions", {"schema": schema})

    with pair(site, "schemas") as (source, copy):
        last = register(source, "first").ok()["id"]
        for turn, verb in enumerate(("promote", "failover", "failover", "failover")):
            mirror(copy, f"create m --from={source.bootstrap} --adopt")
            await_copy(source, copy, "_schemas")
            path = f"/schemas/ids/{last}"
            expect(copy.registry.get(path).ok(), source.registry.get(path).ok(), "the schema")
            register(copy, "early").error(42205)
            mirror(copy, f"{verb} m")
            mirror(copy, "delete m")
            before, last = last, register(copy, f"s{turn}").ok()["id"]
            assert last == before + 1 if verb == "promote" else last >= before + 10**6, (turn, last)
            source, copy = copy, source


@pytest.mark.soak
def test_killed_commands_continue_with_2000_topics(site):
    def kill_at(node, line, logged):
        """Kills a command when the audit log shows its first such change."""
        seen = node.logged().count(logged)
        with subprocess.Popen(node.command("mirror", *line.split())) as command:
            while node.logged().count(logged) == seen and command.poll() is None:
                time.sleep(0.01)
            command.kill()
        expect(command.returncode, -signal.SIGKILL, f"the end of `{line}`")

    with pair(site, "many", is_secured=True) as (east, west):
        names = [f"t{index}" for index in range(2000)]
        admin = AdminClient(east.kafka_config() | {"log_level": 0})
        for created in admin.create_topics([NewTopic(name, 1) for name in names]).values():
            created.result()
        create = f"create m --topics=t.* --from-config={east.command()[-1]} --from="
        for node, line, steps, state in (
            (west, create + east.bootstrap, ["mirror.m.bootstrap"], "copying"),
            (west, "promote m", ["mirror.sealed", "mirror.m.state"], "promoted"),
            (east, f"{create}{west.bootstrap} --adopt", ["mirror.m.", "mirror.name"], "copying"),
            (east, "failover m", ["mirror.m.state", "mirror.sealed"], "failed-over"),
        ):
            for step in steps:
                kill_at(node, line, step)
            command = node.command("mirror", *line.split())
            done = subprocess.run(command, capture_output=True, text=True, timeout=600)
            assert done.returncode == 0, (line, done.stderr, done.stdout[-2000:])
            eventually(lambda on=node: states(on), dict.fromkeys(names, state), f"after `{line}`")


@pytest.mark.soak
def test_a_failover_with_a_frozen_local_node(site):
    with pair(site, "down", "t", "u", "v") as (source, _):
        nodes = site.new_cluster("mirror-down", is_secured=False)
        mirror(nodes[0], f"create m --from={source.bootstrap} --topics=[tuv]")
        for topic in "tuv":
            await_copy(source, nodes[0], topic)
    nodes[2].broker.process.send_signal(signal.SIGSTOP)
    kinds = [one["kind"] for one in mirror(nodes[0], "status", code=10)["mirrors"][0]["problems"]]
    assert "no_report" in kinds, kinds
    expect(mirror(nodes[0], "failover m")["failed_over"], ["t", "u", "v"], "the topics")
    assert all(is_writable(nodes[1], topic) for topic in "tuv")
