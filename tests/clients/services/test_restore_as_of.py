"""Groups, subjects and clusters as of an earlier time, from a directory."""

import itertools
import json
import os
import shutil
import subprocess
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.clients.services.test_mirrored_schemas import LEAP, new_id
from tests.clients.services.test_queues import ask, fields, fill, queue, work
from tests.clients.services.test_restore import (
    RESTORE,
    TOPICS,
    await_backup,
    flip,
    folder,
    records,
    refused,
    settings,
    transact,
)
from tests.clients.services.test_takeover import has
from tests.clients.suite.report import eventually, expect, side_by_side

VERIFY = ("cluster", "verify", "--remote")
# The coordinators' logs and `_schemas` are compacted as soon as they can be.
COMPACTING = ("segment.ms=1", "min.cleanable.dirty.ratio=0", "delete.retention.ms=0")


def now():
    """A time after all that is done, and before all that follows."""
    time.sleep(0.01)
    at = time.time_ns() // 1_000_000
    time.sleep(0.01)
    return f"@{at}"


def start(site, name, store=None, **flags):
    """A node whose history has begun."""
    store = store or name
    node = site.node(f"as-of-{name}", settings(site, store), **flags)
    eventually(lambda: any((site.directory / store).glob("metadata/*")), True, "a snapshot")
    return node


def create(node, topic, *configs, partitions=1):
    flags = (f"--config={config}" for config in configs)
    node.cli("topic", "create", topic, "--partitions", str(partitions), *flags)


def reset(node, group, to, topic="plain"):
    node.cli("group", "reset", group, "--topic", topic, "--to", str(to))


def offsets(node, group):
    return [one["committed"] for one in ask(node, "group", "describe", group)["partitions"]]


def restored(node, group):
    """The authors and the offsets of what restores have set, the oldest first."""
    found = ask(node, "cluster", "changes", "--kind=offsets", f"--resource={group}")["changes"]
    return [(one["principal"], [(it["old"], it["new"]) for it in one["fields"]])
            for one in found[::-1] if one["client_id"] == "corelog-restore"]


def values(node, topic):
    return "".join(one[-1] for one in records(node, topic))


def await_saved(node, *topics):
    """Until the manifests list all records of these topics."""

    def is_saved(topic):
        partitions = ask(node, "topic", "describe", topic)["partitions"]
        return all((one.get("remote") or {}).get("end") == one["latest"] for one in partitions)

    for topic in topics:
        eventually(lambda topic=topic: is_saved(topic), True, f"the backup of {topic}")


def test_a_reset_and_a_deletion_of_a_group_are_undone(site):
    node = start(site, "groups", is_secured=True)
    create(node, "plain", partitions=2)
    for partition in "01":
        fill(node, "plain", "abcdef", "--partition", partition)
    reset(node, "readers", 2)
    early = now()
    reset(node, "readers", 4)
    await_saved(node, "__consumer_offsets")
    reset(node, "readers", 5)
    late = now()
    reset(node, "readers", "earliest")
    restore = ("group", "restore", "readers")

    has(refused(node, *restore), "has lost no position", "--as-of")
    has(refused(node, *restore, "--as-of", "2020-01-01"), "before the history")
    has(refused(node, "group", "restore", "nobody"), "no position of `nobody`")
    node.allow("alice", "--operation", "describe", "--cluster")
    has(refused(node, *restore, "--as-of", late, user="alice"), "ALTER and ALTER_CONFIGS")
    member = Consumer(node.kafka_config() | {"group.id": "readers", "enable.auto.commit": False})
    member.subscribe(["plain"])
    eventually(lambda: (member.poll(0.1), len(member.assignment()))[1], 2, "the member")
    has(refused(node, *restore, "--as-of", late), "has members")
    member.close()
    has(node.cli(*restore, "--as-of", late, "--dry-run"), "would restore 2 positions")
    expect(offsets(node, "readers"), [0, 0], "the offsets after refusals and a dry run")

    report = ask(node, *restore, "--as-of", late)
    expect(fields(report["partitions"][0], "before", "saved", "after"), [0, 5, 5], "a row")
    assert int(early[1:]) < report["time_ms"] <= int(late[1:]), report
    node.cli("topic", "delete-records", "plain", "--partition", "1", "--before", "3", "--yes")
    has(node.cli(*restore, "--as-of", early), "present range")
    expect(offsets(node, "readers"), [2, 3], "the offsets of an earlier time")
    node.cli("group", "delete", "readers", "--yes")
    node.cli(*restore)
    expect(offsets(node, "readers"), [2, 3], "the offsets before the deletion")
    moves = ([("0", "5"), ("0", "5")], [("5", "2"), ("5", "3")], [(None, "2"), (None, "3")])
    eventually(lambda: restored(node, "readers"), [("User:admin", it) for it in moves], "the list")

    fill(node, queue(node, "jobs"), range(5))
    work(node, "jobs", "-n", "3", "--exec", "[ $RECORD_OFFSET != 1 ] || exit 75")
    before = now()
    eventually(lambda: node.attempt("group", "delete", "jobs", "--yes").returncode, 0, "a deletion")
    expect(ask(node, "group", "restore", "jobs")["is_queue"], True, "the type")
    reset(node, "jobs", "latest", "jobs")
    node.cli("group", "restore", "jobs", "--as-of", before)
    assert "0" not in (left := work(node, "jobs", "-n", "3")) and "1" in left, left
    eventually(lambda: {who for who, _ in restored(node, "jobs")}, {"User:admin"}, "the authors")


def test_the_groups_of_a_restored_topic(site):
    node = start(site, "followers")
    fill(node, queue(node, "plain"), "abcd")
    expect(work(node, "plain", "-n", "1"), ["a"], "the first job")
    for group in ("readers", "gone"):
        reset(node, group, 3)
    before = now()
    node.cli("group", "delete", "gone", "--yes")
    await_saved(node, "plain")
    node.cli("topic", "delete", "plain", "--yes")
    eventually(lambda: node.attempt("topic", "restore", "plain", "--dry-run").returncode, 0, "it")
    has(refused(node, "group", "restore", "readers", "--as-of", before), "deleted topic plain")
    report = ask(node, "topic", "restore", "plain", "--as", "copy", "--groups")
    expect(report["groups"], ["plain", "readers"], "the groups")
    expect(offsets(node, "readers"), [3], "the offset in the copy")
    expect(work(node, "copy", "-n", "3", group="plain"), list("bcd"), "the other jobs")
    node.cli("group", "restore", "gone", "--as-of", before)
    expect(offsets(node, "gone"), [3], "an offset that follows its topic")


def register(node, subject, name, *imports):
    own = [{"name": one, "type": one} for one in imports]
    body = {
        "schema": json.dumps({"type": "record", "name": name, "fields": own}),
        "references": [{"name": one, "subject": one, "version": 1} for one in imports],
    }
    return node.registry.post(f"/subjects/{subject}/versions", body).ok()["id"]


def schema(node, *arguments):
    return ("schema", *arguments, "--registry", node.registry.url)


def delete(node, subject):
    for query in ("", "?permanent=true"):
        node.registry.delete(f"/subjects/{subject}{query}").ok()


def versions(node):
    return [fields(one, "subject", "version", "id") for one in node.registry.get("/schemas").ok()]


def test_deleted_subjects_come_back(site):
    node = start(site, "subjects")
    register(node, "Part", "Part")
    node.registry.put("/config/orders", {"compatibility": "NONE"}).ok()
    register(node, "orders", "First")
    register(node, "orders", "Second", "Part")
    whole, before = versions(node), now()
    node.registry.delete("/subjects/orders").ok()
    has(node.cli(*schema(node, "restore", "orders", "--dry-run")), "would restore 2 versions")
    expect(versions(node), whole[:1], "the versions after a dry run")
    node.cli(*schema(node, "restore", "orders"))
    expect(versions(node), whole, "the versions after a soft delete")

    delete(node, "orders")
    delete(node, "Part")
    report = ask(node, *schema(node, "restore", "orders"))
    expect((versions(node), report["configs"]), (whole, ["orders"]), "after a permanent delete")
    expect(node.registry.get("/config/orders").ok(), {"compatibilityLevel": "NONE"}, "the level")
    has(refused(node, *schema(node, "restore", "nothing")), "no deleted version of these subjects")

    # As after a command that was killed after its first version.
    first = node.registry.get("/subjects/orders/versions/1").ok()
    delete(node, "orders")
    node.registry.put("/mode/orders", {"mode": "IMPORT"}).ok()
    body = {name: first[name] for name in ("schema", "id", "version")}
    node.registry.post("/subjects/orders/versions", body).ok()
    node.cli(*schema(node, "restore", "orders"))
    expect(versions(node), whole, "the versions after an interruption")

    delete(node, "orders")
    register(node, "orders", "Other")
    has(refused(node, *schema(node, "restore", "orders", "--as-of", before)), "another schema")
    await_saved(node, "_schemas")
    node.cli("config", "set", "topic", "_schemas", "deletion.protection=false")
    node.cli("topic", "delete", "_schemas", "--yes")
    everything = schema(node, "restore", "--all", "--as-of", before)
    eventually(lambda: node.attempt(*everything).stdout.count("live"), 3, "the restore of all")
    expect(versions(node), whole, "the versions after the topic's deletion")
    expect(register(node, "next", "Next") > whole[-1][-1], True, "a new id")


@pytest.mark.soak
def test_what_compaction_has_removed_comes_back(site):
    node, store = start(site, "compacted"), site.directory / "compacted"
    create(node, "plain")
    fill(node, "plain", "abc")
    reset(node, "readers", 2)
    register(node, "erased", "Erased")
    await_saved(node, "__consumer_offsets", "_schemas")
    node.cli("group", "delete", "readers", "--yes")
    delete(node, "erased")
    for topic in ("__consumer_offsets", "_schemas"):
        node.cli("config", "set", "topic", topic, *COMPACTING)

    def copies(topic):
        return len(list(folder(store, node, topic).glob(f"0/{0:020}-*.log")))

    def is_replaced():
        padding = os.urandom(100_000).hex()
        node.registry.put("/config/busy", {"compatibilityGroup": padding}).ok()
        busy = Consumer(node.kafka_config() | {"group.id": "busy"})
        for _ in range(40):
            busy.commit(offsets=[TopicPartition("plain", 0, 1, padding[:4000])], asynchronous=False)
        busy.close()
        return [copies(topic) > 1 for topic in ("__consumer_offsets", "_schemas")]

    eventually(is_replaced, [True, True], "new copies")
    await_saved(node, "__consumer_offsets", "_schemas")
    node.cli("group", "restore", "readers")
    expect(offsets(node, "readers"), [2], "the offset")
    node.cli(*schema(node, "restore", "erased"))
    expect(versions(node), [["erased", 1, 1]], "the versions")


def state(node):
    names = [row["name"] for row in ask(node, "topic", "list")["topics"] if row["name"][0] != "_"]
    return {name: values(node, name) for name in names} | {"offset": offsets(node, "readers")}


def step(node, watcher, value, offset):
    """Writes to each topic, and waits until the store has all. Returns the state and its time."""
    for name in state(node).keys() - {"offset"}:
        fill(node, name, value, "--key", value)
    reset(node, "readers", offset)
    node.cli("quota", "set", "--user", value, "producer_byte_rate=1000000")
    await_backup(node, watcher)
    await_saved(node, "__consumer_offsets")
    return state(node), now()


def go_back(site, name):
    """Restores a cluster to the first of two times, through damage and a kill."""
    store = site.directory / name
    nodes = (start(site, f"{name}-{at}", name, is_secured=True) for at in itertools.count())
    old = next(nodes)
    for topic, config in (TOPICS | {"doomed": "retention.ms=-1"}).items():
        create(old, topic, config)
    new, watcher = next(nodes), next(nodes)
    reset(old, "readers", 0)
    old.cli("user", "add", "revoked", "--password-file", "-", input="old-password")
    expect(new_id(old, "first"), 1, "the schema's id")
    early, at_early = step(old, watcher, "a", 1)
    old.cli("topic", "delete", "doomed", "--yes")
    create(old, "later")
    new_id(old, "second")
    late, at_late = step(old, watcher, "b", 2)
    old.cli("user", "remove", "revoked", "--yes")
    for topic in ("plain", "tiered"):
        old.cli("topic", "delete-records", topic, "--before", "2", "--yes")
    old.cli("config", "set", "topic", "plain", "retention.ms=1234567890")
    await_backup(old, new)
    old.kill()

    has(refused(new, *RESTORE, "--as-of", "2020-01-01"), "before the history")
    has(new.cli(*RESTORE, "--as-of", at_early, "--dry-run"), "come back: doomed", "back: later")
    flip(first := min(folder_of(store, b"doomed").glob("0/*.log")))
    has(refused(new, *RESTORE, "--as-of", at_early), first.name, "stays closed")
    flip(first)
    has(refused(watcher, *RESTORE), "had saved no metadata", f"--as-of {at_early}")
    new.kill()
    new.start()
    report = ask(new, *RESTORE, "--as-of", at_late)
    expect((f"@{report['as_of_ms']}", state(new)), (at_early, early), "the resumed restore")
    expect((report["users"], versions(new)), (0, [["first", 1, 1]]), "users and schemas")
    assert "1234567890" not in new.cli("config", "get", "topic", "plain", "retention.ms")
    assert new_id(new, "third") > LEAP, "a schema id is used again"
    has(refused(new, *RESTORE, "--as-of", at_late), "empty cluster")
    return nodes, new, watcher, (late, at_late)


def test_a_cluster_goes_back(site):
    """The end of the later history leaves the objects that the restored logs share with it."""
    _, node, _, _ = go_back(site, "back")
    before = state(node)
    for topic in ("plain", "tiered"):
        own = folder(site.directory / "back", node, topic)
        expect(len(list(own.glob("0/*.log"))) >= 2, True, "the objects of both times")
        node.cli("topic", "purge", topic, "--yes")
        eventually(lambda own=own: len(list(own.glob("0/*.log"))), 1, "the objects after a purge")
    eventually(lambda: "no damage" in node.attempt(*VERIFY).stdout, True, "a verification")
    expect(state(node), before, "the records")


@pytest.mark.soak
def test_a_cluster_goes_back_and_forth(site):
    nodes, node, watcher, (late, at_late) = go_back(site, "forth")

    def restore(lost, *flags):
        lost.kill()
        new = next(nodes)
        new.cli(*RESTORE, *flags)
        return new

    other, at_other = step(node, watcher, "x", 2)
    node = restore(node, "--as-of", at_late)
    expect(state(node), late, "a time after that of the first restore")
    step(node, watcher, "y", 3)
    node = restore(node, "--as-of", at_other)
    expect(state(node), other, "a time in the life of the first restored cluster")
    for value in "zw":
        last, _ = step(node, watcher, value, 3)
        node = restore(node)
        expect(state(node), last, "the last state")
    assert "later" not in " ".join(ask(node, *RESTORE)["lost"]), "a kept topic is no loss"
    node.cli("topic", "restore", "later")
    expect(values(node, "later"), "by", "a topic that a lost cluster had left out")
    eventually(lambda: "no damage" in node.attempt(*VERIFY).stdout, True, "a verification")
    assert "unknown topics" not in node.logged(), "a restore has left a folder behind"


def test_a_revived_topic_stays_deleted_at_a_time_after_its_deletion(site):
    """With such an interval, the snapshot that follows the deletion is seconds late."""
    own = settings(site, "revived") | {"remote.log.backup.interval.ms": "1h"}
    old = site.node("as-of-revived", own)
    eventually(lambda: any((site.directory / "revived").glob("metadata/*")), True, "a snapshot")
    new, watcher = (start(site, f"revived-{name}", "revived") for name in ("new", "watcher"))

    def planned(*flags):
        done = watcher.attempt(*RESTORE, "--dry-run", "-o", "json", *flags)
        if done.returncode:
            return done.stderr
        return [one["name"] for one in json.loads(done.stdout)["topics"]]

    create(old, "doomed")
    eventually(lambda: planned("--as-of", now()), ["doomed"], "the snapshot")
    before = now()
    old.cli("topic", "delete", "doomed", "--yes")
    deleted = ask(old, "topic", "history", "doomed")["topics"][0]["deleted_ms"]
    old.kill()
    new.cli(*RESTORE, "--as-of", before)
    flags = site.directory / "revived" / "deleted"
    eventually(lambda: any(it.is_file() for it in flags.rglob("*")), False, "the keeper's audit")
    eventually(planned, ["doomed"], "the last state")
    expect(planned("--as-of", before), ["doomed"], "the topics before the deletion")
    expect(planned("--as-of", f"@{deleted}"), [], "the topics after the deletion")


def folder_of(store, name):
    return next(path.parent for path in store.glob("*/topic") if name in path.read_bytes())


def test_a_restored_cluster_continues_its_backup(site):
    store, old = site.directory / "continued", start(site, "continued")
    for topic, config in TOPICS.items():
        create(old, topic, config)
    producer = Producer(old.kafka_config() | {"enable.idempotence": True})
    for topic in ("plain", "table"):
        fill(old, topic, [os.urandom(500).hex() for _ in range(500)], "--key", "k")
    transact(old, "commit", "abort")
    producer.produce("plain", "last")
    expect(producer.flush(30), 0, "the unsent records")
    busy = Consumer(old.kafka_config() | {"group.id": "busy"})
    for offset in range(100):
        busy.commit(offsets=[TopicPartition("plain", 0, offset, "x" * 4000)], asynchronous=False)
    busy.close()
    # Of the coordinator's log, only the last position of each group is uploaded again.
    folders = [folder(store, old, topic) for topic in ("plain", "table", "__consumer_offsets")]

    def stored():
        return sum(path.stat().st_size for one in folders for path in one.glob("0/*.log"))

    for name in ("once", "twice"):
        new = start(site, f"continued-{name}", "continued")
        await_backup(old, new)
        before, size = {topic: records(old, topic) for topic in TOPICS}, stored()
        old.kill()
        new.cli(*RESTORE)
        expect({topic: records(new, topic) for topic in TOPICS}, before, "the records")
        transact(new, "abort", "commit")
        await_saved(new, *TOPICS, "__consumer_offsets")
        assert stored() - size < size / 20, f"{size} bytes have become {stored()}"
        old = new
    eventually(lambda: "no damage" in old.attempt(*VERIFY).stdout, True, "a verification")


def test_ended_backups_bring_nothing_back_unasked(site):
    old = start(site, "ended")
    create(old, "plain")
    fill(old, "plain", "abc")
    new = start(site, "ended-new", "ended")
    await_backup(old, new)
    before = now()
    old.kill()
    old.configure(settings(site, "ended") | {"remote.log.backup.interval.ms": None})
    old.start()
    old.cli("topic", "delete-records", "plain", "--before", "2", "--yes")
    eventually(lambda: "turned off" in new.attempt(*RESTORE, "--dry-run").stdout, True, "the end")
    old.kill()
    shutil.copytree(site.directory / "ended", site.directory / "ended-copy")
    has(new.cli(*RESTORE), "turned off", "--as-of")
    expect(values(new, "plain"), "", "the records")
    asked = start(site, "ended-asked", "ended-copy")
    has(asked.cli(*RESTORE, "--as-of", before), "turned off", "users")
    expect(values(asked, "plain"), "abc", "the records of a time with backups")


def test_a_verification_covers_the_history(site):
    store, node = site.directory / "audited", start(site, "audited")
    paths = []
    for topic in ("plain", "doomed"):
        create(node, topic)
        fill(node, topic, "abc")
        await_saved(node, topic)
        paths.append(min(folder(store, node, topic).glob("0/*.log")))
    node.cli("topic", "delete-records", "plain", "--before", "3", "--yes")
    node.cli("topic", "delete", "doomed", "--yes")

    def verified():
        verdict = json.loads(node.attempt(*VERIFY, "-o", "json").stdout)
        return verdict["healthy"] and verdict["history_objects"] >= 2

    eventually(verified, True, "a verification")
    for path in paths:
        flip(path)
        done = node.attempt(*VERIFY)
        expect(done.returncode, 10, "the exit code with a damaged object")
        has(done.stdout, path.name)
        flip(path)


@pytest.mark.soak
def test_a_verification_fails_without_a_backup(site):
    """One of three brokers lacks the setting."""
    own = settings(site, "uneven")
    nodes = site.new_cluster("uneven", own, is_secured=False)
    create(nodes[0], "plain", partitions=6)
    nodes[2].kill()
    nodes[2].change({"remote.log.backup.interval.ms": None})
    nodes[2].start()

    def unsaved():
        nodes[0].attempt("cluster", "elect")
        findings = json.loads(nodes[0].attempt(*VERIFY, "plain", "-o", "json").stdout)["findings"]
        return {one["broker"] for one in findings if one["kind"] == "unsaved"}

    eventually(unsaved, {nodes[2].id}, "the broker without backups")


@pytest.mark.soak
def test_three_nodes_go_back_through_kills(site):
    """The command and a node die whenever the command shows a step for the first time."""
    own = settings(site, "killed")
    lost = site.new_cluster("killed-old", own, is_secured=False)
    for topic, config in TOPICS.items():
        create(lost[0], topic, config)
    reset(lost[0], "readers", 0)
    watcher = start(site, "killed-watcher", "killed")
    early, at_early = step(lost[0], watcher, "a", 1)
    step(lost[0], watcher, "b", 2)
    new = site.new_cluster("killed-new", own, is_secured=False)
    side_by_side([node.kill for node in lost])

    def through_kills(*arguments):
        seen, pipes = set(), {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        while True:
            with subprocess.Popen(new[2].command(*arguments), text=True, **pipes) as process:
                steps = (line.split(":")[1].strip() for line in process.stderr)
                if (fresh := next((one for one in steps if one not in seen), None)) is None:
                    return new[2].cli(*arguments)
                process.kill()
            seen.add(fresh)
            new[len(seen) % 2].kill()
            new[len(seen) % 2].start()

    through_kills(*RESTORE, "--as-of", at_early)
    expect(state(new[0]), early, "the restored cluster")
    _, before = step(new[0], watcher, "c", 2)
    reset(new[0], "readers", 0)
    through_kills("group", "restore", "readers", "--as-of", before)
    expect(offsets(new[0], "readers"), [2], "the restored offset")
