"""What the store keeps of deleted topics and records: its listing, its cost, and its purge."""

import json

from confluent_kafka.admin import AdminClient, NewTopic

from tests.clients.services.test_queues import ask, fill
from tests.clients.services.test_restore import folder, refused, settings
from tests.clients.services.test_takeover import has
from tests.clients.suite.report import eventually, expect

KEEP, INTERVAL = "remote.log.backup.keep.ms", "remote.log.backup.interval.ms"
THREE_DAYS_MS = 3 * 86_400_000


def start(site, name, changes=None, is_secured=False):
    own = settings(site, f"{name}-store") | {"remote.log.manager.task.interval.ms": 200}
    node = site.node(name, own | (changes or {}), is_secured)
    store = site.directory / f"{name}-store"
    eventually(lambda: bool(contents(store / "metadata")), True, "the first snapshot")
    return node, store


def restart(node, changes):
    node.kill()
    node.change(changes)
    node.start()


def save(node, topic, values):
    """Returns once the store has these further records."""
    fill(node, topic, values)

    def is_saved():
        (partition,) = ask(node, "topic", "describe", topic)["partitions"]
        return partition.get("remote", {}).get("end") == partition["latest"]

    eventually(is_saved, True, f"the backup of {topic}")


def create(node, store, topic, values):
    node.cli("topic", "create", topic, "--partitions", "1")
    save(node, topic, values)
    return folder(store, node, topic)


def contents(directory):
    """The files below a directory of a running broker's store."""
    while True:
        try:
            return [path.read_bytes() for path in directory.rglob("*") if path.is_file()]
        except FileNotFoundError:
            continue


def holds(store, text):
    return any(text.encode() in data for data in contents(store))


def rows(node, *name):
    return ask(node, "topic", "history", *name)["topics"]


def test_deleted_topics_stay_and_are_listed_until_they_are_purged(site):
    node, store = start(site, "kept", is_secured=True)
    first = create(node, store, "orders", ["first-secret"])
    node.cli("topic", "delete", "orders")
    second = create(node, store, "orders", ["second-secret"])
    node.cli("topic", "delete", "orders")
    live = create(node, store, "orders", ["third"])
    # A listing waits until the store has the deletions.
    rows(node, "orders")
    # A node that keeps nothing itself is bound by the stored keep time.
    restart(node, {KEEP: 0})
    listed = rows(node, "orders")
    expect([row["id"] for row in listed], [first.name, second.name, live.name], "the ids")
    for row, path in zip(listed[:2], (first, second), strict=True):
        assert row["created_ms"] <= row["from_ms"] <= row["deleted_ms"], row
        expect(row["expires_ms"] - row["deleted_ms"], THREE_DAYS_MS, "the keep time")
        expect(row["history_bytes"], sum(map(len, contents(path))), "the bytes")
    expect([row for row in rows(node) if row["name"] == "orders"][:2], listed[:2], "all topics")
    has(node.cli("topic", "history", "orders"), first.name, "lacks any records that came after")

    deleted = {"topics": 2, "bytes": listed[0]["bytes"] + listed[1]["bytes"]}
    eventually(lambda: ask(node, "cluster", "status")["remote"].get("deleted"), deleted, "status")
    has(node.cli("cluster", "status"), "is history", "in 2 deleted topics")
    eventually(lambda: node.metric("corelog_history_deleted_bytes"), deleted["bytes"], "the metric")

    def is_size_whole():
        records = sum(path.stat().st_size for path in store.glob("*/0/*.log"))
        snapshot = max(map(len, contents(store / "metadata")))
        size = node.metric("corelog_remote_size_bytes")
        return records + snapshot <= size <= sum(map(len, contents(store)))

    eventually(is_size_whole, True, "the size of the store")

    for command in (("history",), ("purge", "orders", "--yes")):
        has(refused(node, "topic", *command, user="alice"), "CLUSTER_AUTHORIZATION_FAILED")
    has(refused(node, "topic", "purge", "orders"), "--yes")
    has(refused(node, "topic", "purge", "other", "--yes"), "no topic other")
    has(refused(node, "topic", "purge", "other", "--id", first.name, "--yes"), "with the id")
    has(refused(node, "topic", "purge", "--id", "x", "--yes"), "no topic id")
    has(node.cli("topic", "purge", "orders", "--dry-run"), second.name, "nothing was changed")
    assert holds(store, "first-secret")
    expect(ask(node, "topic", "purge", "--id", first.name, "--yes")["pending"], [], "the rest")
    expect([holds(store, f"{it}-secret") for it in ("first", "second")], [False, True], "records")
    has(node.cli("topic", "purge", "orders", "--yes"), "2 topics", "the live topic orders")
    expect([holds(store, it) for it in ("second-secret", "third")], [False, True], "records")
    expect([row["id"] for row in rows(node, "orders")], [live.name], "the ids")


def test_a_purge_reaches_the_deleted_records_of_a_live_topic_and_survives_a_kill(site):
    node, store = start(site, "purged")
    create(node, store, "people", ["whole-object"])
    save(node, "people", ["shared-object", "stays"])
    node.cli("topic", "delete-records", "people", "--before", "2")
    eventually(lambda: rows(node, "people")[0]["history_bytes"] > 0, True, "the retired object")
    assert holds(store, "whole-object") and holds(store, "shared-object")
    done = node.attempt("topic", "purge", "people", "--yes", "--wait", "0", "-o", "json")
    expect(done.returncode, int(bool(json.loads(done.stdout)["pending"])), done.stderr)
    restart(node, {})
    eventually(lambda: rows(node, "people")[0]["notes"], [], "the purge")
    found = [holds(store, it) for it in ("whole-object", "shared-object", "stays")]
    expect(found, [False, False, True], "the records in the store")


def test_deleted_topics_and_ended_backups_go_after_a_short_keep_time(site):
    node, store = start(site, "expiring", {KEEP: 1000})
    gone, live = (create(node, store, name, [f"{name}-record"]) for name in ("gone", "live"))
    node.cli("topic", "delete", "gone")
    eventually(lambda: contents(gone) + contents(store / "kept"), [], "the deleted topic")
    has(refused(node, "topic", "history", "gone"), "keeps no deleted one")
    restart(node, {INTERVAL: None})
    eventually(lambda: (len(contents(live)), contents(store / "metadata")), (1, []), "the backup")
    assert not holds(store, "live-record")
    has(node.cli("topic", "history"), "backups ended at")


def test_ended_backups_and_unsaved_topics_are_reported(site):
    node, store = start(site, "ended")
    create(node, store, "saved", ["saved-record"])
    restart(node, {INTERVAL: "1h"})
    node.cli("topic", "create", "brief")
    node.cli("topic", "delete", "brief")
    (row,) = rows(node, "brief")
    expect((row["from_ms"], row["notes"][0]), (None, "the store has none of its records"), "brief")
    restart(node, {INTERVAL: None})
    eventually(lambda: "stay for up to 72 h" in node.attempt("cluster", "status").stdout, True,
               "the note")
    eventually(lambda: "backups have ended" in str(rows(node, "saved")), True, "the topic's note")
    (row,) = rows(node, "saved")
    assert row["from_ms"] <= row["until_ms"], row
    plan = ask(node, "topic", "restore", "saved", "--as", "copy", "--as-of", f"@{row['until_ms']}",
               "--dry-run")
    expect(plan["partitions"][0]["end_offset"], 1, "the end as of the last upload")
    assert holds(store, "saved-record")


def test_the_requests_for_one_name_do_not_grow_with_the_other_topics(site):
    node, _ = start(site, "many", {INTERVAL: "1h", "remote.log.manager.task.interval.ms": "1h"})
    admin = AdminClient(node.kafka_config())

    def add(names):
        for done in admin.create_topics([NewTopic(name, 1) for name in names]).values():
            done.result()
        for done in admin.delete_topics(names[::2]).values():
            done.result()
        rows(node)

    def requests():
        before = node.metric("corelog_store_requests_total")
        rows(node, "wanted")
        return node.metric("corelog_store_requests_total") - before

    for names in (["wanted"], [f"other-{number}" for number in range(40)]):
        add(names)
        # A listing, the record, the topic, its manifest and `cluster`, once the broker is idle.
        eventually(lambda: requests() <= 5, True, "at most five requests")


def test_a_downgrade_deletes_the_history_only_on_order(site):
    own = settings(site, "lowered-store") | {"remote.log.manager.task.interval.ms": 200}
    node = site.new_cluster("lowered", own, is_secured=False)[0]
    store = site.directory / "lowered-store"
    create(node, store, "people", ["deleted-record"])
    save(node, "people", ["stays"])
    node.cli("topic", "delete-records", "people", "--before", "1")
    eventually(lambda: rows(node, "people")[0]["history_bytes"] > 0, True, "the retired object")
    downgrade, purge = ("feature", "downgrade", "corelog.version=0"), "--purge-history"
    has(refused(node, *downgrade), "would delete the history", purge)
    has(refused(node, *downgrade, purge), "--yes")
    has(node.attempt("feature", "downgrade", "group.version=0", purge).stderr, downgrade[-1])
    has(node.cli(*downgrade, purge, "--dry-run"), "would change corelog.version")
    assert holds(store, "deleted-record")
    has(node.cli(*downgrade, purge, "--yes"), "changed corelog.version")
    eventually(lambda: holds(store, "deleted-record"), False, "the history")
    assert holds(store, "stays")
