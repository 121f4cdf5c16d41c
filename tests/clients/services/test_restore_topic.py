"""`corelog topic restore` from a directory."""

import contextlib
import json
import os
import subprocess
import tempfile
import threading
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.clients.services.test_queues import ask, fields, fill
from tests.clients.services.test_restore import earliest, flip, folder, records, refused, settings
from tests.clients.services.test_takeover import has
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOOL_S

RESTORE = ("topic", "restore")
BRISK = {"remote.log.backup.interval.ms": 200, "remote.log.manager.task.interval.ms": 100,
         "log.retention.check.interval.ms": 100, "remote.log.storage.object.bytes": 1024}
PADDED = [f"{number:0300}" for number in range(12)]


def start(site, name, changes=None, is_secured=False):
    """A node and its store, which records the creation of each later topic."""
    node = site.node(f"{name}-node", settings(site, name) | BRISK | (changes or {}), is_secured)
    store = site.directory / name
    eventually(lambda: any(store.glob("metadata/*")), True, "the first snapshot")
    return node, store


def create(node, topic, *configs, partitions=1):
    flags = (f"--config={one}" for one in configs)
    node.cli("topic", "create", topic, f"--partitions={partitions}", *flags)


def write(node, topic, values, partition=0):
    """Each record is a batch."""
    producer = Producer(node.kafka_config() | {"batch.num.messages": 1, "enable.idempotence": True})
    for value in values:
        producer.produce(topic, value, value[:1], partition=partition)
    expect(producer.flush(TOOL_S), 0, "the unwritten records")


def ranges(node, topic):
    described = ask(node, "topic", "describe", topic)["partitions"]
    return [fields(one, "earliest", "latest") for one in described]


def planned(node, topic, *flags):
    """The report of a dry run, or its error."""
    done = node.attempt(*RESTORE, topic, "--as=spare", "--dry-run", "-o", "json", *flags)
    return {"error": done.stderr} if done.returncode else json.loads(done.stdout)


def saved(node, topic):
    """Waits for the backup of the live topic. Returns a time between that and the next change."""
    own = f"--id={ask(node, 'topic', 'describe', topic)['id']}"

    def is_saved():
        rows = planned(node, topic, own).get("partitions", [])
        return [fields(one, "start_offset", "end_offset") for one in rows] == ranges(node, topic)

    eventually(is_saved, True, f"the backup of {topic}")
    return now()


def now():
    moment = int(time.time() * 1000) + 1
    time.sleep(0.01)
    return f"--as-of=@{moment}"


def names(node):
    return [row["name"] for row in ask(node, "topic", "list")["topics"] if not row["internal"]]


def values(node, topic):
    return [row[-1] for row in records(node, topic)]


def transact(producer, outcome, value):
    producer.begin_transaction()
    producer.produce("orders", value, partition=0)
    producer.flush(TOOL_S)
    getattr(producer, f"{outcome}_transaction")(TOOL_S)


def committed(node, topic):
    with contextlib.closing(Consumer(node.kafka_config() | {"group.id": "readers"})) as consumer:
        return consumer.committed([TopicPartition(topic, 0)], TOOL_S)[0].offset


def test_a_deleted_topic(site):
    node, _ = start(site, "deleted", is_secured=True)
    throttle = "leader.replication.throttled.replicas"
    create(node, "orders", "retention.ms=3600000", f"{throttle}=*", partitions=3)
    fill(node, "orders", "abc", "--partition=0")
    node.cli("produce", "orders", "--partition=1", "-f", "json",
             input=json.dumps({"value": "old", "timestamp": int(time.time() * 1000) - 600_000}))
    node.cli("topic", "delete-records", "orders", "--partition=0", "--before=1", "--yes")
    producer = Producer(node.kafka_config() | {"transactional.id": "ledger"})
    producer.init_transactions(TOOL_S)
    for outcome in ("commit", "abort", "commit"):
        transact(producer, outcome, outcome)
    node.cli("group", "reset", "readers", "--topic=orders", "--to=2")
    eventually(lambda: ranges(node, "orders"), [[1, 9], [0, 1], [0, 0]], "the offsets")
    saved(node, "orders")
    eventually(lambda: planned(node, "orders", "--groups").get("groups"), ["readers"], "the groups")
    before, old = records(node, "orders"), ask(node, "topic", "describe", "orders")["id"]
    has(refused(node, *RESTORE, "orders"), "in use", "--as NEW")
    node.cli("topic", "delete", "orders", "--yes")

    node.allow("alice", "--cluster", "--operation", "describe")
    has(refused(node, "topic", "history", "orders", user="alice"), "DESCRIBE_CONFIGS")
    has(refused(node, "topic", "purge", "orders", "--yes", user="alice"), "ALTER")
    for right in ("alter", "describe-configs"):
        node.allow("alice", "--cluster", "--operation", right)
    has(node.cli("topic", "history", "orders", user="alice"), old)
    has(refused(node, *RESTORE, "orders", user="alice"), "needs ALTER and ALTER_CONFIGS")
    for flags, cause in ((["never"], "no topic never"), (["orders", "--as=a/b"], "no topic's name"),
                         (["orders", "--as-of=2001-01-01"], "2001-01-01"),
                         (["orders", "--as-of=2999-01-01"], "in the future"),
                         (["orders", "--id=x"], "no topic's id"),
                         (["orders", "--as=__transaction_state"], "__transaction_state")):
        has(refused(node, *RESTORE, *flags), cause)
    has(node.cli(*RESTORE, "orders", "--dry-run"), "would restore `orders`", throttle, "for a day")
    expect(names(node), [], "the topics after refusals and a dry run")

    report = ask(node, *RESTORE, "orders", "--groups")
    expect(fields(report, "source_id", "configs", "groups"),
           [old, {"retention.ms": "3600000"}, ["readers"]], "the report")
    assert report["id"] == ask(node, "topic", "describe", "orders")["id"] != old
    expect(ranges(node, "orders"), [[1, 9], [0, 1], [0, 0]], "the offsets")
    expect([records(node, "orders"), committed(node, "orders")], [before, 2], "the contents")
    node.await_log("User:admin", "ordered a restore of the topic")
    assert "ordered a restore of the topic" in node.cli("cluster", "changes", "--kind=restore")
    has(refused(node, *RESTORE, "orders"), "an earlier command has restored")
    # The id of this producer is in the restored batches too.
    transact(producer, "commit", "later")
    eventually(lambda: values(node, "orders"), ["b", "c", "commit", "commit", "later", "old"],
               "the records with a new one")


def test_a_time_before_a_mistake(site):
    node, _ = start(site, "mistake")
    create(node, "table", "cleanup.policy=compact", "segment.ms=1", "max.compaction.lag.ms=100",
           "min.cleanable.dirty.ratio=0", "deletion.protection=true")
    write(node, "table", ["a1", "b1"])
    moment = saved(node, "table")

    def is_compacted():
        write(node, "table", ["a2", "b2"])
        return not {"a1", "b1"} & set(values(node, "table"))

    eventually(is_compacted, True, "the compaction")
    saved(node, "table")
    node.cli(*RESTORE, "table", moment, "--as=earlier")
    expect(values(node, "earlier"), ["a1", "b1"], "the values of that time")
    has(refused(node, "topic", "delete", "earlier", "--yes"), "deletion.protection")

    create(node, "events", "retention.ms=-1")
    write(node, "events", "ab")
    moment = saved(node, "events")
    write(node, "events", ["bad"])
    node.cli("config", "set", "topic", "events", "retention.ms=1")
    eventually(lambda: earliest(node, "events"), 3, "the start after the wrong retention")
    saved(node, "events")
    has("".join(planned(node, "events")["changed"]), "restore with --as-of")
    has(refused(node, *RESTORE, "events", moment), "with a free name")
    report = ask(node, *RESTORE, "events", moment, "--as=undone")
    expect(report["lost"], [], "the losses")
    expect([values(node, "undone"), report["configs"]], [["a", "b"], {"retention.ms": "-1"}], "it")

    # A running producer creates a deleted topic again.
    first = report["source_id"]
    node.cli("topic", "delete", "events", "--yes")
    create(node, "events")
    write(node, "events", ["stray"])
    has(refused(node, *RESTORE, "events"), "a running client")
    saved(node, "events")
    node.cli("topic", "delete", "events", "--yes")
    has(refused(node, *RESTORE, "events"), "2 deleted topics", first)
    expect(planned(node, "events", f"--id={first}")["partitions"][0]["start_offset"], 3, "by id")
    node.cli(*RESTORE, "events", moment)
    expect(values(node, "events"), ["a", "b"], "the topic of that time")


def test_a_time_between_two_saves(site):
    """Only a start saves here."""
    node, _ = start(site, "between", {"remote.log.backup.interval.ms": 3_600_000})
    create(node, "orders", partitions=2)
    empty = now()
    write(node, "orders", "a")
    unsaved = now()
    node.kill()
    node.start()
    saved(node, "orders")
    ends = [planned(node, "orders", at)["partitions"][0]["end_offset"] for at in (empty, unsaved)]
    expect(ends, [0, 1], "the ends before the first save")
    producer = Producer(node.kafka_config() | {"transactional.id": "ledger"})
    producer.init_transactions(TOOL_S)
    transact(producer, "commit", "early")
    producer.begin_transaction()
    producer.produce("orders", "undecided", partition=0)
    producer.flush(TOOL_S)
    moment = now()
    producer.commit_transaction(TOOL_S)
    node.cli("produce", "orders", "--partition=1", "-f", "json",
             input=json.dumps({"value": "backdated", "timestamp": int(time.time() - 3600) * 1000}))
    eventually(lambda: len(values(node, "orders")), 4, "the records")
    node.kill()
    node.start()
    saved(node, "orders")
    node.cli(*RESTORE, "orders", moment, "--as=earlier")
    expect(values(node, "earlier"), ["a", "early"], "the committed records of that time")
    expect(ranges(node, "earlier"), [[0, 5], [0, 0]], "the offsets, with the marker of an abort")


def test_a_time_before_the_history_of_an_older_topic(site):
    """The store does not know when this topic was created."""
    interval = "remote.log.backup.interval.ms"
    node = site.node("older-node", settings(site, "older") | BRISK | {interval: None}, False)
    create(node, "orders")
    node.kill()
    node.change({interval: BRISK[interval]})
    node.start()
    eventually(lambda: "error" in planned(node, "orders", now()), False, "a time in the history")
    (row,) = ask(node, "topic", "history", "orders")["topics"]
    expect(row["created_ms"], None, "the creation")
    for flags in ([], [f"--id={row['id']}"]):
        error = refused(node, *RESTORE, "orders", "--as-of=2001-01-01", "--as=early", *flags)
        has(error, "2001-01-01", "before the history, which begins at")
    expect(names(node), ["orders"], "the topics after the refusals")


def test_retention_waits_for_a_day(site):
    node, _ = start(site, "aged", {"log.retention.ms": -1})
    create(node, "aged")
    line = json.dumps({"value": "old", "timestamp": 1_000_000})
    node.cli("produce", "aged", "-f", "json", input=line)
    saved(node, "aged")
    node.cli("topic", "delete", "aged", "--yes")
    # The deletion must be dated before the new defaults.
    eventually(lambda: "error" in planned(node, "aged"), False, "the deleted topic")
    node.kill()
    node.change({"log.retention.ms": 60_000})
    node.start()
    node.cli("config", "set", "broker", "all", "log.retention.bytes=1")
    has(node.cli(*RESTORE, "aged"), "kept for a day", "retention.bytes=-1 is set")
    create(node, "later")
    node.cli("produce", "later", "-f", "json", input=line)
    eventually(lambda: earliest(node, "later"), 1, "the start of a new topic")
    expect(values(node, "aged"), ["old"], "the restored records")


def test_damage_and_tiers(site):
    node, store = start(site, "damage")
    create(node, "tiered", "remote.storage.enable=true", "local.retention.ms=1", "segment.ms=100")
    write(node, "tiered", PADDED)
    saved(node, "tiered")
    before, source = records(node, "tiered"), folder(store, node, "tiered")
    node.cli("topic", "delete", "tiered", "--yes")
    objects = sorted(source.glob("0/*.log"))
    hit, hidden = objects[1], objects[1].with_name("hidden")
    hit.rename(hidden)
    has(refused(node, *RESTORE, "tiered", "--dry-run"), hit.name, "missing")
    hidden.rename(hit)
    flip(hit)
    has(refused(node, *RESTORE, "tiered"), hit.name, "checksum", "--skip-damaged")
    expect(names(node), [], "the topics after the refusal")

    report = ask(node, *RESTORE, "tiered", "--skip-damaged", "--as=holed")
    low, high = (int(one.name[:20]) for one in objects[1:3])
    has("".join(report["lost"]), f"offsets {low} to {high - 1} of tiered-0")
    expect(records(node, "holed"), before[:low] + before[high:], "the records around the gap")

    flip(hit)
    report = ask(node, *RESTORE, "tiered")
    expect(sorted(report["configs"]), ["local.retention.ms", "remote.storage.enable", "segment.ms"],
           "the configs")
    node.cli("topic", "purge", "tiered", f"--id={source.name}", "--yes")
    eventually(lambda: list(source.glob("0/*.log")), [], "the source's objects")

    def local_start():
        return ask(node, "topic", "describe", "tiered")["partitions"][0]["remote"]["local_start"]

    eventually(local_start, len(PADDED), "the local start")
    expect(records(node, "tiered"), before, "the records in the new topic's own objects")


class Hang:
    """Reads of a file in the store hang, as on a dead mount, while `is_due` says so."""

    def __init__(self, path, is_due):
        self.path, self.bytes, self.is_due = path, path.read_bytes(), is_due
        self.is_reached, self.is_over, self.readers = threading.Event(), False, []
        self.thread = threading.Thread(target=self.serve)

    def __enter__(self):
        self.replace(os.mkfifo)
        self.thread.start()
        return self

    def replace(self, make):
        make(self.path.with_name(".next"))
        self.path.with_name(".next").rename(self.path)

    def serve(self):
        while not self.is_over:
            try:
                self.readers.append(os.open(self.path, os.O_WRONLY | os.O_NONBLOCK))
            except OSError:
                time.sleep(0.01)
                continue
            self.replace(os.mkfifo)
            if self.is_due():
                self.is_reached.set()
            else:
                self.answer(self.readers.pop())

    def answer(self, reader):
        with contextlib.suppress(BrokenPipeError):
            os.write(reader, self.bytes)
        os.close(reader)

    def __exit__(self, *_):
        self.is_over = True
        self.thread.join()
        self.replace(lambda path: path.write_bytes(self.bytes))
        for reader in self.readers:
            self.answer(reader)


def delete_orders(node, store):
    """Fills and deletes a topic. Returns its records, and what stops the load of one partition."""
    create(node, "orders", partitions=2)
    for partition in (0, 1):
        write(node, "orders", PADDED, partition)
    saved(node, "orders")
    before, source = records(node, "orders"), folder(store, node, "orders")
    node.cli("topic", "delete", "orders", "--yes")
    eventually(lambda: "error" in planned(node, "orders"), False, "the deleted topic")

    def is_loading():
        return '"orders"' in node.attempt("topic", "list", "-o", "json").stdout

    return before, Hang(source / "1/manifest", is_loading)


@contextlib.contextmanager
def half_restored(node, hang):
    """The command, which has loaded only the first partition until the block ends."""
    with hang, tempfile.TemporaryFile() as progress:
        command = subprocess.Popen(node.command(*RESTORE, "orders"), stdout=subprocess.DEVNULL,
                                   stderr=progress)
        try:
            assert hang.is_reached.wait(TOOL_S), "the restore does not load the second partition"
            eventually(lambda: ranges(node, "orders"), [[0, len(PADDED)], [0, 0]], "the offsets")
            eventually(lambda: b"loading the records: " in os.pread(progress.fileno(), 1 << 16, 0),
                       True, "the progress")
            yield command
        except BaseException:
            command.kill()
            raise


def remedy(node):
    status = json.loads(node.attempt("cluster", "status", "-o", "json").stdout)
    finding = next(one for one in status["findings"] if one["kind"] == "topic_restoring")
    return finding["remedy"].split("`")[1].split()[1:]


def test_a_kill_of_the_command_and_of_the_node(site):
    node, store = start(site, "killed")
    create(node, "other")
    write(node, "other", "a")
    saved(node, "other")
    before, hang = delete_orders(node, store)
    with half_restored(node, hang) as command:
        own = ask(node, "topic", "describe", "orders")["id"]
        has(node.cli("topic", "history", "other"), "other")
        node.cli(*RESTORE, "other", "--as=beside")
        expect(values(node, "beside"), ["a"], "a second restore")
        producer, errors = Producer(node.kafka_config() | {"retries": 0}), []
        producer.produce("orders", "early", partition=0, on_delivery=lambda e, _: errors.append(e))
        producer.flush(TOOL_S)
        expect([error.name() for error in errors], ["NOT_ENOUGH_REPLICAS"], "a producer's error")
        command.kill()
        command.wait()
        node.kill()
    node.start()
    has(refused(node, *RESTORE, "other", "--as=orders"), "another, unfinished restore")
    expect(ask(node, *remedy(node))["id"], own, "the id of the resumed topic")
    expect(records(node, "orders"), before, "the records")
    eventually(lambda: node.attempt("cluster", "status").returncode, 0, "the status")


@pytest.mark.soak
def test_the_repeated_command_gets_a_result_that_nobody_has_heard(site):
    node, store = start(site, "joined")
    before, hang = delete_orders(node, store)
    with half_restored(node, hang) as command:
        command.kill()
        command.wait()
    node.await_log("the restore of a topic is complete")
    has(node.cli(*RESTORE, "orders"), "restored `orders`")
    expect(records(node, "orders"), before, "the records")


@pytest.mark.soak
def test_the_source_outlasts_its_keep_time_while_it_is_read(site):
    node, store = start(site, "expiring", {"remote.log.backup.keep.ms": 20_000})
    before, hang = delete_orders(node, store)
    with half_restored(node, hang) as command:
        create(node, "later")
        write(node, "later", "a")
        saved(node, "later")
        later = folder(store, node, "later")
        node.cli("topic", "delete", "later", "--yes")
        eventually(later.exists, False, "a topic that was deleted later", wait_s=100)
    expect([command.wait(TOOL_S), records(node, "orders")], [0, before], "the restore")
    eventually(hang.path.exists, False, "the source", wait_s=100)


@pytest.mark.soak
@pytest.mark.parametrize("victim", [0, 1, 2])
def test_a_kill_of_any_node_of_a_cluster(site, victim):
    own = settings(site, "shared") | BRISK | {"offsets.topic.num.partitions": 1}
    nodes = site.new_cluster("three", own, is_secured=False)
    node = nodes[victim - 1]
    before, hang = delete_orders(node, site.directory / "shared")
    with half_restored(node, hang) as command:
        nodes[victim].kill()
    expect(command.wait(2 * TOOL_S), 0, "the exit code")
    eventually(lambda: records(node, "orders"), before, "the records")
    replicas = ask(node, "topic", "describe", "orders")["partitions"][0]["replicas"]
    expect(sorted(replicas), [1, 2, 3], "the replicas")


@pytest.mark.soak
def test_a_resume_from_other_objects_starts_over(site):
    node, store = start(site, "changed")
    before, hang = delete_orders(node, store)
    with half_restored(node, hang) as command:
        own = ask(node, "topic", "describe", "orders")["id"]
        command.kill()
        command.wait()
        node.kill()
    hang.path.write_bytes(b"damaged")
    node.start()
    report = ask(node, *RESTORE, "orders", "--skip-damaged")
    assert report["id"] != own, "the load has continued"
    has("".join(report["lost"]), "all records of orders-1")
    expect(records(node, "orders"), before[:len(PADDED)], "the records")


@pytest.mark.soak
def test_a_tiered_load_waits_for_its_uploads(site):
    node, _ = start(site, "large", {"remote.log.storage.object.bytes": None})
    create(node, "large", "remote.storage.enable=true", "local.retention.bytes=1",
           "segment.bytes=32MiB")
    producer, count = Producer(node.kafka_config()), 896
    for _ in range(count):
        producer.produce("large", bytes(512 << 10))
    expect(producer.flush(5 * TOOL_S), 0, "the unwritten records")
    saved(node, "large")
    node.cli("topic", "delete", "large", "--yes")
    node.kill()
    node.change({"remote.log.manager.task.interval.ms": 3_600_000,
                 "remote.log.manager.copy.max.bytes.per.second": 32 << 20})
    node.start()
    node.cli(*RESTORE, "large")
    found = ask(node, "topic", "describe", "large")["partitions"][0]
    assert found["latest"] == count and count - found["remote"]["local_start"] < 2 * 320, found
