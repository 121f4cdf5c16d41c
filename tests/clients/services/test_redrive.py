"""Each rejected job gets a dead letter, and a redrive sends that job once, and nothing else."""

import base64
import contextlib
import functools
import json
import re
import subprocess
import time
import uuid

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.clients.services.relay import Relay
from tests.clients.services.test_queues import (
    WAIT_S,
    ask,
    await_letters,
    dead_letters,
    depth,
    fields,
    fill,
    queue,
    work,
)
from tests.clients.services.test_validation import (
    NO_SERVICES,
    VALUES,
    connect,
    create_schemas,
    framed,
    register,
)
from tests.clients.suite.report import eventually, expect

COPIES = "errors.deadletterqueue.copy.record.enable=true"
NO_COPIES = COPIES.replace("true", "false")
DEAD_LETTER_TOPIC = "errors.deadletterqueue.topic.name"
QUICK = NO_SERVICES | {
    "group.initial.rebalance.delay.ms": 0,
    "share.coordinator.state.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
}
UNCOMMITTED = "share.isolation.level=read_uncommitted"
REASONS = ("lost", "foreign", "mismatched", "aborted", "duplicate", "refused", "uncertain")
PRODUCE, OFFSET_COMMIT = 0, 8
GROUP_RESOURCE, TOPIC_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED = 32, 29, 30


def single(site):
    return site.node("redrive", QUICK)


@pytest.fixture
def relayed(site):
    relay = Relay()
    address = {"advertised.listeners": f"CLIENT://127.0.0.1:{relay.port}"}
    node = site.node("redrive-relayed", QUICK | address, starts=False)
    relay.start(node.ports["client"])
    node.start()
    return node, relay


def new_queue(node, name, *configs):
    return queue(node, name, *dead_letters(node, name, *configs))


def reject(node, name, count):
    work(node, name, "-n", str(count), "--exec", "exit 65")
    await_letters(node, name, count)


def write(node, topic, records, **settings):
    producer = Producer(node.kafka_config() | {"log_level": 0} | settings)
    producer.list_topics(topic, WAIT_S)
    errors = []
    for record in records:
        producer.produce(topic, on_delivery=lambda error, _: errors.append(error), **record)
    producer.flush(WAIT_S)
    expect(errors, [None] * len(records), f"the errors of a produce to {topic}")


def letters(node, name, count):
    """The first letters, as `write` takes them."""
    config = {"group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 10}
    with contextlib.closing(Consumer(node.kafka_config() | config | {"log_level": 0})) as consumer:
        consumer.assign([TopicPartition(f"dlq.{name}", 0, 0)])
        found = consumer.consume(count, WAIT_S)
    expect(len(found), count, "the letters")
    return [{"value": one.value(), "headers": dict(one.headers())} for one in found]


def kafka_letter(name, offset, value=None, **more):
    """A letter without Corelog's own headers, as Apache Kafka and older releases write it."""
    origin = {"group": name, "topic": name, "partition": 0, "offset": offset} | more
    return {"value": value, "headers": {f"__dlq.errors.{k}": str(v) for k, v in origin.items()}}


def values(node, name, first):
    return node.cli("consume", name, "--isolation-level=read_uncommitted").splitlines()[first:]


def redrive(node, name, *flags, sent=0, **skipped):
    """Expects these counts, and returns the names of the skipped letters."""
    done = node.attempt("group", "redrive", name, *flags, "-o", "json")
    failures = {"lost", "refused", "mismatched", "uncertain"} & skipped.keys()
    assert done.stdout and done.returncode == int(bool(failures)), done
    report = json.loads(done.stdout)
    counts = {reason: report[reason] for reason in REASONS if report.get(reason)}
    expect((report["sent"].get(name, 0), counts), (sent, skipped), f"a redrive of {name} {flags}")
    names = [one["letters"] for one in report.get("skipped", [])]
    assert all(one.split("-")[0] in done.stderr for one in names), done
    return names


def test_a_refused_letter_is_named_and_passed(site):
    node = single(site)
    create_schemas(node)
    name, guid = new_queue(node, "refused", COPIES), uuid.uuid4()
    register(connect(node), f"{name}-value", 1, md5=base64.b64encode(guid.bytes).decode())
    in_header = {"value": "h", "headers": {"__value_schema_id": b"\1" + guid.bytes}}
    jobs = [framed(1, b"a"), b"bad", b"worse", framed(1, b"b")]
    write(node, name, [in_header, *({"value": job} for job in jobs)])
    reject(node, name, 5)
    node.cli("topic", "delete-records", name, "--before", "1")
    node.cli("config", "set", "topic", name, f"{VALUES}=true")
    assert "not all" in node.attempt("group", "redrive", name, "--letters", "0:2").stderr
    # The copy of the first job has the header that names its schema.
    refused = redrive(node, name, sent=3, refused=2)
    expect(refused, ["0:2-3"], "the refused letters")
    redrive(node, name)
    redrive(node, name, "--letters", ",".join(refused), refused=2)
    node.cli("config", "set", "topic", name, f"{VALUES}=false")
    redrive(node, name, "--letters", ",".join(refused), sent=2)
    redrive(node, name)
    expect([it[-1] for it in values(node, name, 4)], list("habde"), "the ends of the records")


def test_a_refused_job_is_sent_for_a_later_letter(site):
    node = single(site)
    name, job = new_queue(node, "retried"), "".join(uuid.uuid4().hex for _ in range(100))
    fill(node, name, [job, "b"])
    reject(node, name, 2)
    again = letters(node, name, 2)
    write(node, f"dlq.{name}", again)
    node.cli("config", "set", "topic", name, "max.message.bytes=1000")
    redrive(node, name, sent=1, refused=1, duplicate=2)
    node.cli("config", "set", "topic", name, "max.message.bytes=100000")
    for counts in ({"sent": 1, "duplicate": 1}, {"duplicate": 2}):
        write(node, f"dlq.{name}", again)
        redrive(node, name, **counts)
    expect(values(node, name, 2), ["b", job], "the records")


def test_letters_that_are_deleted_or_never_written_are_reported(site):
    node = single(site)
    name = new_queue(node, "expired", COPIES)
    fill(node, name, "abc")
    reject(node, name, 3)
    redrive(node, name, "--count", "1", sent=1)
    for before, deleted in (("1", 0), ("end", 2)):
        node.cli("topic", "delete-records", f"dlq.{name}", "--before", before)
        for command in (("group", "describe", name), ("group", "redrive", name, "--dry-run")):
            text, found = node.cli(*command), ask(node, *command)
            expect(found.get("dead_letters", found)["deleted_offsets"], deleted, text)
            expect("dead letters may be lost" in text, deleted > 0, text)
    assert f"deleted 2 offsets of `dlq.{name}`" in node.cli("group", "redrive", name)
    discarded = "no dead-letter topic: failed jobs are discarded"
    assert discarded not in node.cli("group", "describe", name)
    node.cli("config", "set", "group", name, "--unset", DEAD_LETTER_TOPIC)
    assert discarded in node.cli("group", "describe", name)


def test_a_copy_needs_trust_after_copies_are_turned_off(site):
    node = single(site)
    name = new_queue(node, "turned-off", COPIES)
    fill(node, name, "ab")
    reject(node, name, 1)
    node.cli("config", "set", "group", name, NO_COPIES)
    node.cli("topic", "delete-records", name, "--before", "end")
    guessed = kafka_letter(name, 1, "forged")
    guessed["headers"]["__corelog.topic.id"] = ask(node, "topic", "describe", name)["id"]
    write(node, f"dlq.{name}", [guessed])
    redrive(node, name, mismatched=2)
    redrive(node, name, "--letters", "0:0", "--trust", sent=1)
    expect(values(node, name, 0), ["a"], "the records")


def test_a_restored_job_needs_trust(site):
    node = single(site)
    name = new_queue(node, "restored", COPIES)
    fill(node, name, "a")
    backup = node.cli("consume", name, "-o", "json")
    fill(node, name, "b")
    reject(node, name, 2)
    node.cli("topic", "delete", name)
    node.cli("topic", "create", name, "--partitions", "1")
    node.cli("produce", name, "-f", "json", input=backup)
    fill(node, name, "b")
    work(node, name, "-n", "2")
    redrive(node, name, mismatched=2)
    redrive(node, name, "--letters", "0:0", "--trust", sent=1)
    expect(values(node, name, 2), ["a"], "the records")


def test_letters_at_lost_offsets_are_sent(site):
    node = site.node("redrive-loss", QUICK)
    name, second = new_queue(node, "loss"), node.data.with_suffix(".second")
    dead, group = f"dlq.{name}", f"{name}.redrive"

    def restart(settings):
        node.broker.stop()
        node.configure(QUICK | settings)
        node.start()

    def add_letters(*offsets):
        write(node, dead, [kafka_letter(name, offset) for offset in offsets])

    fill(node, name, "abcdefg")
    work(node, name, "-n", "7")
    add_letters(0, 99)
    redrive(node, name, sent=1, mismatched=1)
    restart({"log.dirs": f"{node.data},{second}"})
    target = {"Path": str(second), "Topics": [{"Name": dead, "Partitions": [0]}]}
    connect(node).send("AlterReplicaLogDirs", 2, Dirs=[target])
    node.await_log(f"{dead}-0", "moved")
    add_letters(1)
    redrive(node, name, sent=1)
    lost = re.search(r"^directory.id=(.*)", (second / "meta.properties").read_text(), re.M)[1]
    restart({"lost.log.dirs": lost})
    add_letters(2, 3, 4)
    redrive(node, name, sent=3)
    # As if one more letter had been passed, and lost in the restart.
    asked = [{"Name": dead, "PartitionIndexes": [0]}]
    stored = connect(node).send("OffsetFetch", 5, GroupId=group, Topics=asked)["Topics"][0]
    progress = {"CommittedOffset": 4, "CommittedMetadata": stored["Partitions"][0]["Metadata"]}
    topics = [{"Name": dead, "Partitions": [progress]}]
    # With a retention time, as a redrive commits. The broker lowers no such offset.
    connect(node).send("OffsetCommit", 4, GroupId=group, RetentionTimeMs=1 << 40, Topics=topics)
    node.broker.restart()
    add_letters(5, 6, 3)
    assert "from offset 3 on" in node.attempt("group", "redrive", name, "--dry-run").stderr
    redrive(node, name, sent=2, duplicate=1)
    redrive(node, name)
    expect(values(node, name, 7), list("abcdefg"), "the records")


def test_batches_fit_their_topic(site):
    node = single(site)
    large = {"compression.type": "zstd", "message.max.bytes": 4 << 20}
    for name, jobs, settings in (
        ("compressed", ["a", *(it * 2_200_000 for it in "xyz"), "b"], large),
        ("many", [f"{n:1000}" for n in range(200)], {"batch.size": 50_000}),
    ):
        new_queue(node, name)
        node.cli("config", "set", "topic", name, "max.message.bytes=100000")
        write(node, name, [{"value": job} for job in jobs], **settings)
        reject(node, name, len(jobs))
        redrive(node, name, sent=len(jobs))
        assert values(node, name, len(jobs)) == jobs, f"{name} has other records"


def test_the_largest_jobs_outlive_their_topics_records(site):
    """Each broker leads a partition, so two send their letters to the third."""
    node, name = site.cluster[0], "redrive-largest"
    queue(node, name, *dead_letters(node, name, COPIES), partitions=3)
    jobs = {"none": "x" * 1_048_500, "lz4": "y" * 3_000_000}
    for codec, job in jobs.items():
        settings = {"compression.type": codec, "message.max.bytes": 4 << 20}
        write(node, name, [{"value": job, "partition": one} for one in range(3)], **settings)
    reject(node, name, 6)
    eventually(lambda: depth(node, name), 0, "the depth")
    node.cli("topic", "delete-records", name, "--before", "end")
    redrive(node, name, sent=6)
    assert sorted(values(node, name, 0)) == sorted([*jobs.values()] * 3), "the jobs differ"


def test_a_topic_that_was_created_again_gets_no_old_letter(site):
    node = single(site)
    # Only a letter without a topic id depends on the new records' timestamps.
    for name, configs, flags in (
        ("again-bare", [NO_COPIES], ["--timestamp", f"@{int(time.time() - 60) * 1000}"]),
        ("again-copied", [COPIES], []),
        ("again-kafka", [], []),
    ):
        new_queue(node, name, *configs)
        fill(node, name, "ab")
        if name == "again-kafka":
            write(node, f"dlq.{name}", [kafka_letter(name, offset) for offset in (0, 1)])
        else:
            reject(node, name, 2)
        node.cli("topic", "delete", name)
        node.cli("topic", "create", name, "--partitions", "1")
        fill(node, name, "xy", *flags)
        work(node, name, "-n", "1")
        redrive(node, name, "--dry-run", mismatched=2)
        expect(redrive(node, name, mismatched=2), ["0:0-1"], "the skipped letters")
        reject(node, name, 1)
        redrive(node, name, sent=1)
        expect(values(node, name, 2), ["y"], f"the records of {name}")
    redrive(node, "again-copied", "--letters", "0:0-1", "--trust", sent=2)
    expect(values(node, "again-copied", 3), ["a", "b"], "the trusted copies")


def test_made_up_letters_send_nothing_and_hide_nothing(site):
    node = single(site)
    name = new_queue(node, "made-up", NO_COPIES)
    fill(node, name, "a")
    work(node, name, "-n", "1")
    forged = [kafka_letter(name, offset, "forged") for offset in (0, 1, -1, 2**63 - 1)]
    # As if the log had lost its end, and a later leader had written the offset again.
    stale = kafka_letter(name, 0)
    stale["headers"]["__corelog.leader.epoch"] = "-1"
    # More ranges of unsent letters than the progress holds.
    apart = [kafka_letter(name, 1), {"value": "no letter"}] * 500
    write(node, f"dlq.{name}", [*forged, stale, kafka_letter(name, 0, topic="x" * 9000), *apart])
    redrive(node, name, mismatched=505, foreign=1)
    fill(node, name, "b")
    reject(node, name, 1)
    redrive(node, name, sent=1)
    expect(values(node, name, 0), ["a", "b", "b"], "the records")
    node.cli("topic", "delete-records", name, "--before", "end")
    write(node, f"dlq.{name}", [kafka_letter(name, 2, "forged")])
    redrive(node, name, mismatched=1)


def test_no_job_is_repeated_beyond_the_limit_of_ranges(site):
    node, limit = single(site), 32
    name = new_queue(node, "ranges")
    fill(node, name, list(range(limit)))
    work(node, name, "-n", str(limit))
    # A letter for offset 999 is not sent. The first two ranges are joined, over job 0's letter.
    apart = [offset for job in range(limit) for offset in (999, job)]
    for offsets, expected in ((apart, (limit, 0)), ([998], (0, 1))):
        write(node, f"dlq.{name}", [kafka_letter(name, offset) for offset in offsets])
        done = node.attempt("group", "redrive", name, "-o", "json")
        sent = json.loads(done.stdout)["sent"].get(name, 0)
        expect((sent, done.stderr.count("limit reached")), expected, f"after {offsets}")
    write(node, f"dlq.{name}", [kafka_letter(name, offset) for offset in (0, 1)])
    redrive(node, name, "--dry-run", uncertain=1, duplicate=1)
    expect(redrive(node, name, uncertain=1, duplicate=1), ["0:65", "0:66"], "the skipped letters")
    expect(len(values(node, name, 0)), 2 * limit, "the records")
    redrive(node, name, "--letters", "0:65", sent=1)
    # Two more ranges extend the joined range over job 2's only letter.
    write(node, f"dlq.{name}", [kafka_letter(name, offset) for offset in (999, 0, 999)])
    redrive(node, name, mismatched=2, duplicate=1)
    expect(values(node, name, 2 * limit), ["0"], "the job of the uncertain letter")
    node.cli("topic", "delete", name)
    node.cli("topic", "create", name, "--partitions", "1")
    fill(node, name, "xyz")
    work(node, name, "-n", "2")
    reject(node, name, 1)
    redrive(node, name, sent=1)
    expect(values(node, name, 3), ["z"], "the new topic's job 2")


def test_progress_past_the_end_repeats_nothing(site):
    node = single(site)
    name = new_queue(node, "past", COPIES)
    fill(node, name, "ab")
    reject(node, name, 2)
    topics = [{"Name": f"dlq.{name}", "Partitions": [{"CommittedOffset": 9}]}]
    connect(node).send("OffsetCommit", 8, GroupId=f"{name}.redrive", Topics=topics)
    remedy = node.attempt("group", "redrive", name).stderr.split("`corelog ")[1].split("TIME")[0]
    node.cli(*remedy.split(), "1")
    node.cli("topic", "delete-records", name, "--before", "end")
    done = ask(node, "group", "redrive", name)
    expect(fields(done, "sent", "from_copy"), [{name: 1}, 1], "the redrive after the remedy")


def test_duplicate_letters_are_passed_also_by_later_runs(site):
    node = single(site)
    name = new_queue(node, "doubled", COPIES)
    fill(node, name, "abcd")
    reject(node, name, 4)
    # The progress of an older release, which has sent the first letter.
    node.cli("group", "reset", f"{name}.redrive", "--topic", f"dlq.{name}", "--to", "1")
    again = letters(node, name, 4)
    write(node, f"dlq.{name}", again)
    redrive(node, name, "-n", "1", sent=1)
    redrive(node, name, sent=2, duplicate=4)
    node.cli("topic", "delete-records", name, "--before", "2")
    node.cli("topic", "grow", f"dlq.{name}", "--partitions", "2")
    again += [kafka_letter(name, offset) for offset in range(4)]
    write(node, f"dlq.{name}", [letter | {"partition": 1} for letter in again])
    redrive(node, name, duplicate=8)
    refusal = node.attempt("group", "delete", f"{name}.redrive")
    assert refusal.returncode == 1 and "send them all again" in refusal.stderr, refusal
    redrive(node, name)
    node.cli("config", "set", "group", name, f"{DEAD_LETTER_TOPIC}=")
    node.cli("group", "delete", f"{name}.redrive")
    node.cli("config", "set", "group", name, f"{DEAD_LETTER_TOPIC}=dlq.{name}")
    redrive(node, name, sent=4, duplicate=12)
    expect(values(node, name, 2), list("bcdabcd"), "the records")


def test_kafkas_letters_go_back_whatever_the_producers_clock_says(site):
    node, now = single(site), int(time.time() * 1000)
    name = new_queue(node, "clocks")
    times = (now - 9000, now - 1000, now + 600_000)
    write(node, name, [{"value": str(at), "timestamp": at} for at in times])
    work(node, name, "-n", "3")
    written = {"timestamp": now - 5000}
    write(node, f"dlq.{name}", [kafka_letter(name, n) | written for n in range(3)])
    redrive(node, name, sent=3)


def test_an_aborted_record_stays_aborted(site):
    node = single(site)
    producer = Producer(node.kafka_config() | {"transactional.id": "redrive", "log_level": 0})
    producer.init_transactions(WAIT_S)
    commit, abort = producer.commit_transaction, producer.abort_transaction
    for name, end in (("kept", commit), ("deleted", abort)):
        new_queue(node, name, COPIES, UNCOMMITTED)
        producer.list_topics(name, WAIT_S)
        for value, finish in (("aborted", abort), ("committed", commit), ("open", producer.flush)):
            producer.begin_transaction()
            producer.produce(name, value)
            producer.flush(WAIT_S)
            finish(WAIT_S)
        reject(node, name, 3)
        if name == "kept":
            redrive(node, name, sent=1, aborted=1)
            expect(fields(ask(node, "group", "redrive", name), "sent", "undecided"), [{}, ["0:2"]],
                   "a redrive during the transaction")
        end(WAIT_S)
    eventually(lambda: ask(node, "group", "redrive", "kept")["sent"], {"kept": 1}, "the last job")
    expect(values(node, "kept", 3), ["committed", "open"], "the records")
    node.cli("topic", "delete-records", "deleted", "--before", "end")
    redrive(node, "deleted", sent=1, aborted=2)
    expect(values(node, "deleted", 0), ["committed"], "the copies")


def test_two_interrupted_partitions_send_their_common_job_once(site):
    node = single(site)
    name = queue(node, "both", *dead_letters(node, "both", UNCOMMITTED), partitions=2)
    node.cli("topic", "grow", f"dlq.{name}", "--partitions", "2")
    write(node, name, [{"value": "common", "partition": 1}])
    producer = Producer(node.kafka_config() | {"transactional.id": name, "log_level": 0})
    producer.list_topics(name, WAIT_S)
    producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    for partition in (0, 1):
        producer.produce(name, f"open-{partition}", partition=partition)
    producer.flush(WAIT_S)
    work(node, name, "-n", "3")
    # The open transaction stops partition 0 before the common job, and partition 1 after that job.
    write(node, f"dlq.{name}", [
        kafka_letter(name, offset, partition=source) | {"partition": partition}
        for partition, source, offset in ((0, 0, 0), (0, 1, 0), (1, 1, 0), (1, 1, 1))])
    redrive(node, name, sent=1)
    producer.commit_transaction(WAIT_S)
    eventually(lambda: ask(node, "group", "redrive", name)["undecided"], [], "the waiting letters")
    expect(sorted(values(node, name, 0)), sorted(["common", "open-0", "open-1"] * 2), "the records")


@contextlib.contextmanager
def interrupted(relayed, name, api, number, *flags):
    """A redrive of four batches whose request is held back. In the end each job is back once."""
    node, relay = relayed
    queue(node, name, *dead_letters(node, name), partitions=2)
    jobs = [f"{n:400}" for n in range(8)]
    for partition in (0, 1):
        fill(node, name, jobs[partition::2], "--partition", str(partition))
    reject(node, name, 8)
    node.cli("config", "set", "topic", name, "max.message.bytes=1000")
    if "--letters" in flags:
        node.cli("group", "reset", f"{name}.redrive", "--topic", f"dlq.{name}", "--to", "8")
    relay.hold(api, number)
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    command = node.command("group", "redrive", name, *flags)
    with subprocess.Popen(command, text=True, **pipes) as process:
        try:
            yield node, process, relay.await_held()
        finally:
            process.kill()
    redrive(node, name, *flags)
    expect(sorted(map(int, values(node, name, 0))), sorted([*range(8)] * 2), f"the jobs of {name}")


# The first and the fourth produce are refused as too large. The last commit is the seventh.
KILLS = (
    (PRODUCE, 3, False, 4),
    (PRODUCE, 3, True, 6),
    (OFFSET_COMMIT, 5, False, 4),
    (OFFSET_COMMIT, 7, True, 0),
    (OFFSET_COMMIT, 7, False, 0),
)


def test_a_killed_redrive_repeats_nothing(relayed):
    for api, number, is_late, sent in KILLS:
        name = f"killed-{api}-{number}-{is_late}"
        with interrupted(relayed, name, api, number) as (node, process, deliver):
            process.kill()
            if not is_late:
                deliver()
            redrive(node, name, "--dry-run", sent=sent)
            redrive(node, name, sent=sent)
            deliver()


def test_a_killed_redrive_of_named_letters_repeats_nothing(relayed):
    flags = ("--letters", "0:3-7,0:0-2")
    for api, number, is_late, sent in KILLS:
        name = f"named-{api}-{number}-{is_late}"
        with interrupted(relayed, name, api, number, *flags) as (node, process, deliver):
            process.kill()
            if not is_late:
                deliver()
            # A plain redrive commits in between, and neither loses the other's progress.
            write(node, f"dlq.{name}", letters(node, name, 1))
            redrive(node, name, duplicate=1)
            if sent:
                other = node.attempt("group", "redrive", name, "--letters", "0:0")
                assert other.returncode == 1 and "is unfinished" in other.stderr, other
            redrive(node, name, *flags, "--dry-run", sent=sent)
            redrive(node, name, *flags, sent=sent)
            deliver()
            redrive(node, name)


def test_a_second_redrive_fences_the_first(relayed):
    with interrupted(relayed, "fenced", PRODUCE, 2) as (node, process, deliver):
        redrive(node, "fenced", "-n", "3", sent=3)
        deliver()
        assert "another redrive" in process.communicate(timeout=WAIT_S)[1]
        redrive(node, "fenced", sent=5)


def test_a_redrive_outlasts_its_session(relayed):
    with interrupted(relayed, "dropped", PRODUCE, 2) as (node, process, deliver):
        members = [{"MemberId": "", "GroupInstanceId": "corelog-redrive"}]
        left = connect(node).send("LeaveGroup", 4, GroupId="dropped.redrive", Members=members)
        expect(left["Members"][0]["ErrorCode"], 0, "the member's removal")
        deliver()
        assert "sent 8 dead letters" in process.communicate(timeout=WAIT_S)[0]


def test_a_letter_has_its_true_cause(site):
    node = single(site)
    name = new_queue(node, "cause", "share.delivery.count.limit=2")
    fill(node, name, [65, 1])
    work(node, name, "-n", "4", "--exec", "read code; [ $RECORD_DELIVERY_COUNT = 2 ] && exit $code")
    causes = [one["headers"]["__dlq.errors.message"] for one in letters(node, name, 2)]
    expect([b"rejected" in cause for cause in causes], [True, False], f"rejections in {causes}")


def test_jobs_that_expire_get_their_letters_when_the_topic_is_back(site):
    nodes = site.new_cluster("redrive", QUICK, is_secured=False)
    name, jobs = new_queue(nodes[0], "expired", COPIES), list(map(str, range(20)))
    nodes[0].cli("config", "set", "topic", f"dlq.{name}", "min.insync.replicas=3")
    leader = ask(nodes[0], "topic", "describe", name)["partitions"][0]["leader"]
    node, down = nodes[leader - 1], nodes[leader % 3]
    fill(node, name, ["accepted", *jobs, "never delivered"])
    work(node, name, "-n", "1")
    down.broker.process.terminate()
    down.broker.process.wait(WAIT_S)
    work(node, name, "-n", "20", "--exec", "exit 65")
    node.await_log("dead letters", "cannot be written")
    node.cli("topic", "delete-records", name, "--before", "end")
    fill(node, name, ["later"])
    expect(work(node, name, "-n", "1"), ["later"], "the next job")
    eventually(lambda: depth(node, name) >= 20, True, "the rejected jobs in the queue")
    down.start()
    eventually(lambda: node.metric("corelog_share_dead_letters_total"), 20, "the count of letters")
    eventually(lambda: depth(node, name), 0, "the depth")
    expect(ask(node, "group", "redrive", name)["sent"], {name: 20}, "the redrive")
    expect(values(node, name, 1), jobs, "the records")


def test_a_dead_letter_topic_needs_the_right_to_write(site):
    for node in (site.secured, site.cluster[0]):
        group, connection = "redrive-own", connect(node, "dave")

        def alter(api, topic, group=group, connection=connection):
            configs = [{"Name": DEAD_LETTER_TOPIC, "Value": topic}]
            resource = {"ResourceType": GROUP_RESOURCE, "ResourceName": group, "Configs": configs}
            return connection.send(api, 1, Resources=[resource])["Responses"][0]["ErrorCode"]

        expect(alter("AlterConfigs", "dlq.theirs"), GROUP_AUTHORIZATION_FAILED, "without rights")
        dead_letters(node, "theirs")
        node.allow("dave", "--operation", "alter-configs", "--group", group)
        node.allow("dave", "--operation", "write", "--topic", "dlq.own")
        for api in ("AlterConfigs", "IncrementalAlterConfigs"):
            node.cli("config", "set", "group", group, f"{DEAD_LETTER_TOPIC}=dlq.theirs")
            for topic, code in (("dlq.theirs", 0), ("", 0), ("dlq.own", 0)):
                eventually(functools.partial(alter, api, topic), code, f"{api} to {topic!r}")
            expect(alter(api, "dlq.theirs"), TOPIC_AUTHORIZATION_FAILED, f"{api} to theirs")
        done = node.attempt("config", "set", "group", group, f"{DEAD_LETTER_TOPIC}=x", user="dave")
        assert "WRITE" in done.stderr and "ALTER_CONFIGS" not in done.stderr, done
