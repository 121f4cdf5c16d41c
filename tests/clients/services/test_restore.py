"""`corelog cluster restore` from a directory."""

import json
import os
import shutil
import subprocess
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.clients.differential.connection import Connection
from tests.clients.security.secured import CLUSTER_ID
from tests.clients.services.loss_support import SETTINGS
from tests.clients.services.test_mirrored_schemas import LEAP, new_id
from tests.clients.services.test_queues import ask, fields, fill, queue, work
from tests.clients.services.test_takeover import has
from tests.clients.suite.report import eventually, expect, side_by_side

RESTORE = ("cluster", "restore", "--take-over")
TOPICS = {
    "plain": "retention.ms=-1",
    "table": "cleanup.policy=compact",
    "tiered": "remote.storage.enable=true",
}
NOT_LEADER, TIMED_OUT, LOADING, FENCED = 6, 7, 14, 90


def settings(site, name):
    (site.directory / name).mkdir(exist_ok=True)
    return SETTINGS | {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.url": f"file://{site.directory / name}",
        "remote.log.backup.interval.ms": 500,
    }


def transact(node, *outcomes):
    """A record in each topic for each transaction, which also moves the group's offset."""
    producer = Producer(node.kafka_config() | {"transactional.id": "ledger"})
    consumer = Consumer(node.kafka_config() | {"group.id": "readers"})
    producer.init_transactions(30)
    producer.list_topics(timeout=30)
    for at, outcome in enumerate(outcomes, 3):
        producer.begin_transaction()
        for topic in TOPICS:
            producer.produce(topic, f"{outcome}-{at}", os.urandom(4).hex(), partition=0)
        offsets = [TopicPartition("plain", 0, at)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 30)
        producer.flush(30)
        getattr(producer, f"{outcome}_transaction")(30)
    consumer.close()


def populate(node):
    node.cli("user", "add", "app", "--password-file", "-", input="old-password")
    node.allow("alice", "--consumer", "--topic", "plain", "--group", "readers")
    node.cli("quota", "set", "--user", "app", "producer_byte_rate=1000000")
    for topic, config in TOPICS.items():
        node.cli("topic", "create", topic, "--partitions", "2", "--config", config)
    fill(node, "plain", range(3), "--partition", "0")
    node.cli("topic", "delete-records", "plain", "--partition", "0", "--before", "2", "--yes")
    fill(node, queue(node, "jobs"), range(5))
    expect(work(node, "jobs", "-n", "2"), ["0", "1"], "the first jobs")
    expect(new_id(node, "first"), 1, "the schema's id")
    transact(node, "commit", "abort", "commit", "abort")


def records(node, topic, code=0):
    flags = ("--from", "earliest", "--isolation-level", "read_committed", "-o", "json")
    done = node.attempt("consume", topic, *flags)
    expect(done.returncode, code, f"the exit code of a read: {done.stderr}")
    lines = done.stdout.splitlines()
    names = ("partition", "offset", "timestamp", "key", "value")
    return sorted(fields(json.loads(line), *names) for line in lines)


def contents(node):
    consumer = Consumer(node.kafka_config() | {"group.id": "readers"})
    offset = consumer.committed([TopicPartition("plain", 0)], 30)[0].offset
    consumer.close()
    found = {kind: ask(node, kind, "list") for kind in ("user", "acl", "quota")}
    return found | {topic: records(node, topic) for topic in TOPICS} | {"offset": offset}


def saved_groups(report):
    """The numbers of groups and queues, or zeros while some are newer than the saved positions."""
    starts_over = any("start over" in line for line in report["changed"])
    return [0, 0] if starts_over else [report["groups"], report["queues"]]


def await_backup(node, spare):
    """Until the dry run of an empty node shows a quota and a group that are made last."""
    topics = [row["name"] for row in ask(node, "topic", "list")["topics"] if not row["internal"]]
    mark = f"mark-{spare.name}"
    node.cli("quota", "set", "--user", mark, "producer_byte_rate=1000000")
    node.cli("group", "reset", mark, "--topic", "plain", "--to", "earliest")

    def ends(topics, field):
        return {one["name"]: [it[field] for it in one["partitions"]] for one in topics}

    def saved():
        done = spare.attempt(*RESTORE, "--dry-run", "-o", "json")
        if done.returncode:
            return done.stderr
        report = json.loads(done.stdout)
        return ends(report["topics"], "end_offset"), report["quotas"], sum(saved_groups(report))

    described = [ask(node, "topic", "describe", topic) for topic in topics]
    counts = [len(ask(node, kind, "list")[f"{kind}s"]) for kind in ("quota", "group")]
    eventually(saved, (ends(described, "latest"), *counts), "the backup")


def refused(node, *arguments, user="admin"):
    done = node.attempt(*arguments, user=user)
    assert done.returncode, done.stdout
    return done.stderr


def flip(path, at=70):
    data = bytearray(path.read_bytes())
    data[at] ^= 1
    path.write_bytes(data)


def folder(store, node, topic):
    return store / ask(node, "topic", "describe", topic)["id"]


def files(store):
    paths = (path for path in store.rglob("*") if path.is_file() and "probe" not in path.parts)
    return {path: path.read_bytes() for path in paths}


def test_a_node_through_damage_and_a_kill(site):
    store, own = site.directory / "store", settings(site, "store")
    old = site.node("restore-old", own, is_secured=True)
    populate(old)
    new = site.node("restore-new", own, is_secured=True)
    await_backup(old, new)
    has(refused(new, "cluster", "restore"), "may still run", "--take-over")
    has(refused(new, *RESTORE, user="alice"), "CLUSTER_AUTHORIZATION_FAILED")
    has(refused(old, *RESTORE), "no other cluster")
    before, last = contents(old), max(folder(store, old, "plain").glob("0/*.log"))
    old.kill()

    untouched = files(store)
    has(new.cli(*RESTORE, "--dry-run"), "would restore 5 topics, 2 groups, 1 queue, 1 user",
        "in the last backup interval")
    new.cli("topic", "create", "early")
    has(refused(new, *RESTORE), "not empty", "early")
    expect(files(store), untouched, "the store")
    new.cli("group", "reset", "early", "--topic", "early", "--to", "earliest")
    new.cli("topic", "delete", "early", "--yes")
    new.cli("topic", "create", "_schemas", "--partitions", "1")

    flip(last)
    has(refused(new, *RESTORE), last.name, "--skip-damaged")
    new.kill()
    new.start()
    has(new.attempt("cluster", "status").stdout, "a restore is unfinished")
    flip(last)
    report = ask(new, "cluster", "restore")
    expect(contents(new), before, "the contents")
    lost = [line[6:] for line in new.cli(*RESTORE).splitlines() if line.startswith("lost: ")]
    expect((report["lost"], len(lost)), (sorted(lost), 4), "the losses of any restore")
    has(lost[-1], "skips the restored records", "corelog group reset")
    expect(ask(new, *RESTORE), report | {"was_complete": True}, "a repeated command")
    expect(work(new, "jobs", "-n", "3"), ["2", "3", "4"], "the remaining jobs")
    expect([new_id(new, "first"), new_id(new, "second")], [1, LEAP + 2], "the schema ids")
    transact(new, "commit")
    for topic in TOPICS:
        expect(records(new, topic)[:-1], before[topic], f"{topic} with a new record")
    assert "unknown topics" not in new.logged(), "the restore has left a folder behind"


def test_a_shorter_default_retention(site):
    own = settings(site, "brief")
    old = site.node("brief-old", own | {"log.retention.ms": 86_400_000})
    old.cli("topic", "create", "plain", "--partitions", "1")
    fill(old, "plain", "abc")
    brief = {"log.retention.ms": 100, "log.retention.check.interval.ms": 100}
    new = site.node("brief-new", own | brief)
    await_backup(old, new)
    before = records(old, "plain")
    old.kill()
    for flags in (["--dry-run"], []):
        has(new.cli(*RESTORE, *flags), "retention.ms=86400000 is set", "delete more: plain")
    new.cli("topic", "create", "later", "--partitions", "1")
    fill(new, "later", "a")
    eventually(lambda: earliest(new, "later"), 1, "the start of a new topic")
    expect(records(new, "plain"), before, "the restored records")


def test_groups_that_are_newer_than_the_saved_positions(site):
    """A start uploads every log, and the positions would count only two hours later."""
    own = settings(site, "young") | {"remote.log.backup.interval.ms": 3_600_000}
    old, new = site.node("young-old", own), site.node("young-new", own)
    old.cli("topic", "create", "plain", "--partitions", "1")
    fill(old, "plain", "a")
    old.cli("group", "reset", "jobs", "--type", "share", "--topic", "plain", "--to", "latest")
    fill(old, "plain", "bc")
    expect(work(old, "plain", "-n", "1", group="jobs"), ["b"], "the first job")
    old.cli("group", "reset", "readers", "--topic", "plain", "--to", "latest")
    old.kill()
    old.start()

    def saved():
        done = new.attempt(*RESTORE, "--dry-run", "-o", "json")
        if done.returncode:
            return done.stderr
        report = json.loads(done.stdout)
        ends = [topic["partitions"][0]["end_offset"] for topic in report["topics"]]
        return 3 in ends, report["groups"], report["queues"]

    eventually(saved, (True, 1, 1), "the backup")
    old.kill()
    has(new.cli(*RESTORE), "start over", "the first record: readers", "where they began: jobs")
    lists = fields(ask(new, *RESTORE), "restarted_groups", "restarted_queues")
    expect([one["names"] for one in lists], [["readers"], ["jobs"]], "those that start over")
    expect(ask(new, "group", "describe", "readers")["partitions"][0]["committed"], 0, "the offset")
    expect(work(new, "plain", "-n", "2", group="jobs"), ["b", "c"], "the jobs")


def initialize(node, producer=-1, epoch=-1):
    """The error, producer id and epoch that a producer gets for a transactional id."""
    send = Connection(("127.0.0.1", node.ports["client"])).send
    request = {"TransactionalId": "ledger", "TransactionTimeoutMs": 60_000}
    send("FindCoordinator", 3, Key="ledger", KeyType=1)
    response = send("InitProducerId", 4, ProducerId=producer, ProducerEpoch=epoch, **request)
    return response["ErrorCode"], response["ProducerId"], response["ProducerEpoch"]


def test_what_is_not_saved(site):
    """A mirror's login, a broker's own config, and the holder of a transactional id."""
    store, own = site.directory / "partial", settings(site, "partial")
    source, old = site.secured, site.node("partial-old", own)
    source.cli("topic", "create", "far", "--partitions", "1")
    fill(source, "far", "a")
    create = ("mirror", "create", "m", "--from-config", source.command()[-1])
    old.cli(*create, "--from", source.bootstrap, "--topics", "far")
    old.cli("config", "set", "broker", str(old.id), "message.max.bytes=5000000")
    old.cli("topic", "create", "plain", "--partitions", "1")
    eventually(lambda: initialize(old)[0], 0, "the transactional id")
    zombie, _ = initialize(old)[1:], initialize(old)
    eventually(lambda: len(records(old, "far")), 1, "the mirrored records")
    new = site.node("partial-new", own)
    await_backup(old, new)
    old.kill()
    for path in store.glob("metadata/*.snapshot"):
        data = path.read_bytes()
        expect(data.count(b"[hidden]"), data.count(b"mirror.m.credentials"), "the hidden logins")

    has(new.cli(*RESTORE), "login of the mirror m", f"broker {old.id}: message.max.bytes")
    eventually(lambda: initialize(new, *zombie)[0], FENCED, "the answer to a zombie")
    eventually(lambda: initialize(new)[0], 0, "the answer to a new producer")
    eventually(lambda: "--from-config" in new.attempt("mirror", "status").stdout, True, "a remedy")
    fill(source, "far", "b")
    new.cli(*create)
    eventually(lambda: len(records(new, "far")), 2, "the mirrored records")


def earliest(node, topic):
    return ask(node, "topic", "describe", topic)["partitions"][0]["earliest"]


def test_expired_records_stay_for_a_day(site):
    own = settings(site, "aged") | {"remote.log.manager.task.interval.ms": 100}
    old = site.node("aged-old", own | {"log.retention.check.interval.ms": 3_600_000})
    for topic, configs in (("plain", ()), ("tiered", (TOPICS["tiered"], "retention.ms=-1"))):
        old.cli("topic", "create", topic, "--partitions=1", *(f"--config={it}" for it in configs))

    def write(node, topic):
        line = json.dumps({"value": "old", "timestamp": 1_000_000})
        node.cli("produce", topic, "-f", "json", input=line)

    write(old, "plain")
    write(old, "tiered")
    new = site.node("aged-new", own | {"log.retention.check.interval.ms": 100})
    await_backup(old, new)
    # The old node deletes tiered records as soon as they expire, so their objects are put back.
    tiered = folder(site.directory / "aged", old, "tiered")
    kept = shutil.copytree(tiered / "0", site.directory / "aged-objects")
    old.cli("config", "set", "topic", "tiered", "retention.ms=604800000")
    eventually(lambda: b"604800000" in (tiered / "topic").read_bytes(), True, "the saved config")
    old.kill()
    shutil.copytree(kept, tiered / "0", dirs_exist_ok=True)
    for flags in (["--dry-run"], []):
        has(new.cli(*RESTORE, *flags), "kept for a day", "delete them now: plain, tiered")
    for later in ("later", "after-a-kill"):
        new.cli("topic", "create", later, "--partitions", "1")
        write(new, later)
        eventually(lambda later=later: earliest(new, later), 1, "the start of a new topic")
        expect([len(records(new, topic)) for topic in ("plain", "tiered")], [1, 1], "the records")
        new.kill()
        new.start()
    has(new.cli("topic", "retention", "plain"), "in 23")
    for topic in ("plain", "tiered"):
        new.cli("config", "set", "topic", topic, "retention.ms=1d")
        eventually(lambda topic=topic: earliest(new, topic), 1, "the start after a shorter limit")


def test_huge_objects_are_refused_by_their_size(site):
    store, own = site.directory / "huge", settings(site, "huge")
    old = site.node("huge-old", own)
    old.cli("topic", "create", "plain", "--partitions", "1")
    fill(old, "plain", "abc")
    new = site.node("huge-new", own)
    await_backup(old, new)
    before, plain, huge = records(old, "plain"), folder(store, old, "plain"), 1500 << 20
    old.kill()
    snapshots = list(store.glob("metadata/*.snapshot"))
    singles = (store / "cluster", plain / "topic", plain / "0/manifest", *plain.glob("0/*.log"))
    for paths in (snapshots, *([one] for one in singles)):
        lengths = {path: path.stat().st_size for path in paths}
        for path in paths:
            os.truncate(path, huge)
        has(refused(new, *RESTORE), paths[0].suffix or paths[0].name, f"a size of {huge} bytes")
        for path, length in lengths.items():
            os.truncate(path, length)
    for path in (store / "cluster", store / "restore"):
        path.touch()
        os.truncate(path, huge)
    new.cli(*RESTORE, "--skip-damaged")
    expect(records(new, "plain"), before, "the restored records")
    expect(ask(new, *RESTORE)["was_complete"], True, "a repeated command")


def test_damaged_metadata_fail_a_verification(site):
    store, verify = site.directory / "verified", ("cluster", "verify", "--remote")
    own = settings(site, "verified") | {"remote.log.backup.interval.ms": 60_000}
    node = site.node("verified-old", own)
    node.cli("topic", "create", "tiered", "--partitions", "1", "--config", TOPICS["tiered"])
    fill(node, "tiered", "abc")
    topic = folder(store, node, "tiered") / "topic"

    def is_saved():
        return topic.exists() and any(store.glob("metadata/*.snapshot"))

    eventually(is_saved, True, "the metadata")
    eventually(lambda: "no damage" in node.attempt(*verify).stdout, True, "a verification")
    for path in (topic, max(store.glob("metadata/*.snapshot"))):
        flip(path, 10)
        done = node.attempt(*verify)
        expect(done.returncode, 10, f"the exit code with a damaged {path.name}")
        has(done.stdout, f"{path.name} has a wrong checksum")
        flip(path, 10)


def kill_at_each_step(nodes):
    """Kills the command and a node whenever the command shows a step for the first time."""
    seen = set()
    while True:
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with subprocess.Popen(nodes[-1].command(*RESTORE), text=True, **pipes) as process:
            steps = (line.split(":")[1].strip() for line in process.stderr)
            step = next((step for step in steps if step not in seen), None)
            if step is None:
                return nodes[-1].cli(*RESTORE)
            process.kill()
        node = nodes[len(seen) % 2 % len(nodes)]
        seen.add(step)
        node.kill()
        node.start()


def kill_the_runner(nodes):
    """The command goes on with the next broker."""
    command = nodes[-1].command(*RESTORE)
    with subprocess.Popen(command, text=True, stdout=subprocess.PIPE) as process:
        nodes[0].await_log("restore: loading the records")
        nodes[0].kill()
        text = process.communicate()[0]
    expect(process.returncode, 0, "the exit code")
    assert not any("may be lost" in node.logged() for node in nodes), "a false alarm"
    nodes[0].start()
    return text


@pytest.mark.soak
def test_between_sizes(site):
    """From three nodes to three, to one, and past a half-restored node to three."""
    own = settings(site, "sizes")
    old = site.new_cluster("sizes-a", own)
    populate(old[0])
    old[0].cli("config", "set", "topic", "plain", "min.insync.replicas=2")
    for count, name in enumerate(("three", "one", "again"), 1):
        fill(old[0], "plain", [os.urandom(5000).hex() for _ in range(1000)], "--partition", "1")
        name = f"sizes-{name}"
        new = [site.node(name, own, True)] if count == 2 else site.new_cluster(name, own)
        await_backup(old[0], new[0])
        before, plain = contents(old[0]), folder(site.directory / "sizes", old[0], "plain")
        side_by_side([node.kill for node in old])
        if count == 3:
            half, objects = site.node("sizes-half", own, True), list(plain.glob("1/*.log"))
            list(map(flip, objects))
            has(refused(half, *RESTORE), "stays closed")
            list(map(flip, objects))
        text = kill_the_runner(new) if count == 1 else kill_at_each_step(new)
        expect("the replication factor is lowered to 1" in text, count == 2, text)
        expect(contents(new[0]), before, f"the contents of {name}")
        expect(work(new[0], "jobs", "-n", "1"), [str(count + 1)], "the next job")
        assert new_id(new[0], f"s{count}") > count * LEAP, "a schema id is used again"
        transact(new[0], "abort", "commit")
        expect(records(new[0], "tiered")[:-1], before["tiered"], "a new record")
        old = new
    has(refused(half, *RESTORE), "has taken the store")


def closed_errors(node):
    send = Connection(("127.0.0.1", node.ports["client"])).send
    topics = [{"Name": "plain", "Partitions": [{}]}]
    fetched = [{"Topic": "plain", "Partitions": [{"FetchOffset": 99}]}]
    produced = [{"Name": "plain", "PartitionData": [{}]}]
    parts = [
        send("Produce", 9, Acks=1, TopicData=produced)["Responses"][0]["PartitionResponses"][0],
        send("Fetch", 12, Topics=fetched)["Responses"][0]["Partitions"][0],
        send("ListOffsets", 7, ReplicaId=-1, Topics=topics)["Topics"][0]["Partitions"][0],
        send("OffsetCommit", 9, GroupId="g", Topics=topics)["Topics"][0]["Partitions"][0],
        send("OffsetFetch", 7, GroupId="g", Topics=None),
        send("InitProducerId", 4, TransactionalId=None),
        send("CreateTopics", 7, Topics=[{"Name": "new", "NumPartitions": 1}])["Topics"][0],
    ]
    return [part["ErrorCode"] for part in parts]


@pytest.mark.soak
def test_each_damage(site):
    """Three objects in each topic, and a mirror that must continue."""
    store, old = site.directory / "sound", site.node("restore-sound", settings(site, "sound"))
    site.plain.cli("topic", "create", "upstream", "--partitions", "1")
    fill(site.plain, "upstream", "a")
    old.cli("mirror", "create", "m", "--from", site.plain.bootstrap, "--topics", "upstream")
    ids = {}
    for topic in ("plain", "tiered"):
        old.cli("topic", "create", topic, "--partitions", "1", "--config", TOPICS[topic])
        own = folder(store, old, topic)
        ids[topic] = own.name
        for count, value in enumerate("abc", 1):
            fill(old, topic, value)
            eventually(lambda own=own: len(list(own.glob("0/*.log"))), count, "the objects")
    spare = site.node("spare", settings(site, "sound"))
    await_backup(old, spare)
    side_by_side([old.kill, spare.kill])
    fill(site.plain, "upstream", "b")

    def spoil(path):
        flip(path, -2)

    rows = [
        ("{plain}/0/*.log", 1, spoil, "ac abcd"),
        ("{plain}/0/*.log", 2, os.unlink, "ab abc"),
        ("{tiered}/0/*.log", 2, spoil, "abc ab"),
        ("{plain}/0/manifest", 0, os.unlink, " abc"),
        ("{tiered}/0/manifest", 0, spoil, "abc "),
        ("{tiered}/topic", 0, spoil, "abc abc"),
        ("cluster", 0, spoil, "abc abc"),
        ("cluster", 0, os.unlink, "abc abc"),
    ]
    for at, (pattern, index, damage, left) in enumerate(rows):
        copy = shutil.copytree(store, site.directory / f"damaged-{at}")
        damage(path := sorted(copy.glob(pattern.format(**ids)))[index])
        new = site.node(f"restore-{at}", settings(site, copy.name))
        has(refused(new, *RESTORE), path.name, "--skip-damaged")
        if at == 0:
            expect(closed_errors(new), [NOT_LEADER] * 3 + [LOADING] * 3 + [TIMED_OUT], "errors")
            waiting = Producer(new.kafka_config() | {"enable.idempotence": True, "log_level": 0})
            waiting.produce("tiered", "d")
            expect(waiting.flush(2), 1, "the records that wait for the restore")
        has(" ".join(ask(new, *RESTORE, "--skip-damaged")["lost"]), path.name)
        waiting.flush(30)
        found = ("".join(one[-1] for one in records(new, topic)) for topic in ids)
        expect(" ".join(found), left, f"the records without {pattern}")
        eventually(lambda new=new: len(records(new, "upstream")), 2, "the mirrored records")
        new.kill()


@pytest.mark.soak
def test_open_ends(site):
    """The backup ends within transactions, since a later one is open. `table` has gaps."""
    own = settings(site, "ends")
    old = site.node("ends-old", own | {"remote.log.backup.interval.ms": None})
    for topic, config in TOPICS.items():
        old.cli("topic", "create", topic, "--partitions", "1", "--config", config)
    old.cli("config", "set", "topic", "table", "segment.ms=1", "min.cleanable.dirty.ratio=0")

    def is_compacted():
        fill(old, "table", "abc", "--key", "k")
        return records(old, "table")[0][1] > 5

    eventually(is_compacted, True, "the compaction")
    old.cli("config", "set", "topic", "table", "min.compaction.lag.ms=3600000")
    fill(old, queue(old, "jobs"), range(3))
    work(old, "jobs", "-n", "2", "--exec", "[ $RECORD_OFFSET = 0 ] || exit 75")
    consumer, producers = Consumer(old.kafka_config() | {"group.id": "readers"}), []
    for at, name in enumerate(("committed", "aborted", "open"), 1):
        producers.append(producer := Producer(old.kafka_config() | {"transactional.id": name}))
        producer.init_transactions(30)
        producer.begin_transaction()
        for topic in TOPICS:
            producer.produce(topic, name, name)
        offsets = [TopicPartition("plain", 0, at)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 30)
        producer.flush(30)
    producers[0].commit_transaction(30)
    producers[1].abort_transaction(30)
    consumer.close()
    del producer, producers
    # The open transaction cuts these reads short.
    before = {topic: records(old, topic, code=1) for topic in TOPICS}
    old.kill()
    old.configure(own)
    old.start()
    new = site.node("ends-new", own)

    def saved():
        report = ask(new, *RESTORE, "--dry-run")
        ends = [topic["partitions"][0]["end_offset"] for topic in report["topics"]]
        return [*ends, *saved_groups(report)]

    eventually(saved, [3, 2, before["table"][-1][1] + 2, 2, 1, 1], "the backup")
    old.kill()
    new.cli(*RESTORE)
    for topic in TOPICS:
        fill(new, topic, "z", "--key", "z")
        expect(records(new, topic)[:-1], before[topic], f"{topic} with a new record")
    consumer = Consumer(new.kafka_config() | {"group.id": "readers"})
    expect(consumer.committed([TopicPartition("plain", 0)], 30)[0].offset, 1, "the offset")
    consumer.close()
    counts = work(new, "jobs", "-n", "1", "--exec", "echo $RECORD_OFFSET $RECORD_DELIVERY_COUNT")
    expect(counts, ["1 2"], "the released job and its delivery count")
    # The new leaders continue backups that end within transactions.
    again = site.node("ends-again", own)
    await_backup(new, again)
    before = {topic: records(new, topic) for topic in TOPICS}
    new.kill()
    again.cli(*RESTORE)
    expect({topic: records(again, topic) for topic in TOPICS}, before, "the second restore")


@pytest.mark.soak
def test_offsets_behind_their_output(site):
    """The node dies just after it has saved the offsets, between two uploads of the output."""
    store = site.directory / "behind"
    own = settings(site, "behind") | {"remote.log.backup.interval.ms": 4_000}
    old = site.node("behind-old", own | {"offsets.topic.num.partitions": 1})
    old.cli("topic", "create", "plain", "--partitions", "1")
    fill(old, "plain", range(10_000))
    old.cli("group", "reset", "copiers", "--topic", "plain", "--to", "earliest")
    time.sleep(2)
    old.cli("topic", "create", "output", "--partitions", "1")
    config = old.kafka_config() | {"log_level": 0}
    producer, consumer = Producer(config), Consumer(config | {"group.id": "copiers"})
    manifest, versions = folder(store, old, "__consumer_offsets") / "0/manifest", set()
    for offset in range(1, 10_000):
        producer.produce("output", str(offset))
        expect(producer.flush(30), 0, "the unsent records")
        consumer.commit(offsets=[TopicPartition("plain", 0, offset)], asynchronous=False)
        versions.add(manifest.exists() and manifest.read_bytes())
        if len(versions) == 5:
            break
        time.sleep(0.05)
    consumer.close()
    old.kill()
    new = site.node("behind-new", own)
    new.cli(*RESTORE)
    offset = ask(new, "group", "describe", "copiers")["partitions"][0]["committed"]
    assert 0 < offset <= len(records(new, "output")), f"the group is at {offset}"


@pytest.mark.soak
def test_a_killed_runner_of_held_leaders(site):
    """The tiered partitions that the dead node has led alone get unclean elections."""
    own = settings(site, "held")
    lost = site.new_cluster("held-old", own, is_secured=False)
    old = lost[0]
    old.cli("topic", "create", "plain", "--partitions", "1")
    old.cli("topic", "create", "tiered", "--partitions", "60", "--config", TOPICS["tiered"])
    fill(old, "plain", "abc")
    fill(old, "tiered", "abc")
    new = site.new_cluster("held-new", own, is_secured=False)
    await_backup(old, new[0])
    before = records(old, "tiered")
    side_by_side([node.kill for node in lost])
    kill_the_runner(new)
    expect(records(new[1], "tiered"), before, "the restored records")


@pytest.mark.soak
def test_a_deletion_beside_a_follower_that_waits(site):
    """A wiped follower needs the store, and so confirms no deletion while the store is absent."""
    own, store = settings(site, "absent"), site.directory / "absent"
    nodes = site.new_cluster("absent", own | {"remote.log.manager.task.interval.ms": 100}, False)
    configs = ("--config", TOPICS["tiered"], "--config", "local.retention.ms=1")
    nodes[0].cli("topic", "create", "tiered", "--partitions", "1", *configs)
    fill(nodes[0], "tiered", "abc")

    def partition():
        return ask(nodes[0], "topic", "describe", "tiered")["partitions"][0]

    eventually(lambda: (partition().get("remote") or {}).get("local_start"), 3, "the local start")
    wiped = next(node for node in nodes[1:] if node.id != partition()["leader"])
    wiped.kill()
    store.rename(store.with_suffix(".away"))
    wiped.broker.wipe()
    wiped.broker.format(CLUSTER_ID)
    wiped.start()
    eventually(lambda: "replica_awaits_store" in status(nodes[0]), True, "the follower's wait")
    done = nodes[0].attempt("topic", "delete-records", "tiered", "--before", "2", "-o", "json")
    expect((done.returncode, earliest(nodes[0], "tiered")), (0, 2), done.stderr)
    has(done.stderr, "the records are deleted", "tiered-0")
    expect(json.loads(done.stdout)["partitions"][0]["unconfirmed"], True, "the mark")


def status(node):
    return node.attempt("cluster", "status", "-o", "json").stdout
