"""What mirrors and restores leave of a holding topic's waiting records."""

import contextlib
import json

from confluent_kafka import TopicPartition

from tests.clients.services.test_acting import Link
from tests.clients.services.test_mirror_commands import await_copy, mirror, refused, status
from tests.clients.services.test_mirror_return import committed, follow, log_starts, sites
from tests.clients.services.test_mirror_sync import QUICK_AND_FULL, config, consumer, topic
from tests.clients.services.test_queues import ask, fill
from tests.clients.services.test_restore import RESTORE, saved_groups, settings
from tests.clients.services.test_restore import refused as refusal
from tests.clients.services.test_restore_topic import saved, start
from tests.clients.services.test_takeover import has
from tests.clients.suite.report import eventually, expect

GROUP, PAUSED = "__corelog_scheduler", "delivery.paused"


def progress(node, name="later"):
    """Not through librdkafka's Python client, which may read past the end of the metadata."""
    asked = [{"Name": name, "PartitionIndexes": [0]}]

    def fetch():
        link.call("FindCoordinator", 3, Key=GROUP)
        return link.call("OffsetFetch", 5, GroupId=GROUP, Topics=asked)

    with contextlib.closing(Link(node, "client", None)) as link:
        eventually(lambda: fetch()["ErrorCode"], 0, "the coordinator")
        [found] = fetch()["Topics"][0]["Partitions"]
    return found["CommittedOffset"], found["Metadata"]


def await_jobs(node, values):
    eventually(lambda: committed(node, "jobs"), values, "the sent records")


def prepare(node):
    """The holding topic `later` has sent one record to `jobs`, and keeps another for a day."""
    topic(node, "jobs")
    topic(node, "later", 0, "delivery.target.topic=jobs")
    fill(node, "later", ["sent"])
    fill(node, "later", ["distant"], "--deliver-after=24h")
    await_jobs(node, ["sent"])
    eventually(lambda: progress(node)[0], 1, "the first unsent offset")


def pause(node, is_paused, name="later"):
    node.cli("topic", "alter", name, f"--config={PAUSED}={str(is_paused).lower()}", "--yes")


def await_progress(source, copy, flags=""):
    def is_copied():
        follow(source, copy, flags=flags)
        return progress(copy) == progress(source)

    eventually(is_copied, True, "the copy of the progress")


def await_survivors(node, *values):
    """Repeats are allowed, and the distant record still waits."""
    eventually(lambda: set(committed(node, "jobs")), set(values), "the sent records")
    eventually(lambda: node.metric("corelog_scheduled_waiting_records"), 1, "the waiting records")


def kinds(result):
    return [one["kind"] for one in result["problems"]]


def test_a_failover_loses_no_waiting_record(site):
    with sites(site, "lost") as (east, west):
        prepare(east)
        follow(east, west, "jobs", "later")
        await_progress(east, west)
        fill(east, "later", ["soon"], "--deliver-after=3s")
        await_copy(east, west, "later")
        east.kill()
        assert "schedule_moved" in kinds(mirror(west, "failover m"))
        await_survivors(west, "sent", "soon")


@QUICK_AND_FULL
def test_a_promotion_needs_a_pause_and_repeats_nothing(site, is_full):
    with sites(site, "moved") as (east, west):
        prepare(east)
        expected = ["sent"]
        # The full form goes back too.
        for source, copy, flags in [(east, west, ""), (west, east, "--adopt")][:1 + is_full]:
            follow(source, copy, "jobs", "later", flags=flags)
            await_progress(source, copy)
            refused(copy, "promote m --wait=0s", "schedule_running",
                    f"corelog topic alter later --config {PAUSED}=true", source.bootstrap)
            pause(source, True)
            # The scheduler learns of the pause a moment later, and may still send this one.
            expected.append(f"waiting-{len(expected)}")
            fill(source, "later", expected[-1:])
            assert "schedule_moved" in kinds(mirror(copy, "promote m"))
            expected.append(f"new-{len(expected)}")
            fill(copy, "later", expected[-1:])
            await_jobs(copy, expected)


def send_and_delete(east, west):
    """The source sends a record that misses the target's copy, and deletes it."""
    fill(east, "later", ["missed"])
    eventually(lambda: committed(east, "jobs")[-1:], ["missed"], "the sent record")
    await_copy(east, west, "later")
    # The scheduler deletes in the same way. The second deletion shows when the first is due.
    east.cli("topic", "delete-records", "later", "--before", "3")
    east.cli("topic", "delete-records", "plain", "--before", "1")

    def starts():
        # This runs a round, and fails if the target's copy has stopped.
        west.attempt("mirror", "create", "m", f"--from={east.bootstrap}")
        return log_starts(west, "plain")

    eventually(starts, [1], "the deletion in an ordinary topic")
    expect(log_starts(west, "later"), [0], "the start of the holding topic's copy")


def test_what_the_source_sends_after_the_targets_failover_is_not_lost(site):
    with sites(site, "apart") as (east, west):
        prepare(east)
        topic(east, "plain", 1)
        follow(east, west, "jobs", "later", "plain")
        await_progress(east, west)
        mirror(west, "failover m --topics=jobs")
        eventually(lambda: "target_sealed" in kinds(status(west)), True, "the note")
        send_and_delete(east, west)
        east.kill()
        assert "schedule_paused" in kinds(mirror(west, "failover m"))
        pause(west, False)
        await_survivors(west, "sent", "missed")


@QUICK_AND_FULL
def test_what_the_source_sends_to_a_recreated_target_is_not_lost(site, is_full):
    with sites(site, "recreated") as (east, west):
        prepare(east)
        topic(east, "plain", 1)
        follow(east, west, "jobs", "later", "plain")
        await_progress(east, west)
        east.cli("topic", "delete", "jobs", "--yes")
        topic(east, "jobs")
        send_and_delete(east, west)
        if is_full:
            eventually(lambda: "deletion_held" in kinds(status(west)), True, "the note")
        east.kill()
        mirror(west, "failover m")
        await_survivors(west, "sent", "missed")


def test_a_copy_follows_the_deletions_that_its_progress_covers(site):
    with sites(site, "trimmed") as (east, west):
        prepare(east)
        follow(east, west, "jobs", "later")
        east.cli("topic", "alter", "later", "--config=delivery.grace.ms=1000",
                 "--config=retention.ms=1", "--yes")

        def starts():
            follow(east, west)
            return log_starts(west, "later")

        eventually(starts, [1], "the deletion of the sent record")


def test_a_copy_does_not_send_to_an_unrelated_local_topic(site):
    with sites(site, "unrelated") as (east, west):
        prepare(east)
        topic(west, "jobs")
        follow(east, west, "later", flags="--topics=later")
        eventually(lambda: "target_omitted" in kinds(status(west)), True, "the note")
        assert "schedule_paused" in kinds(mirror(west, "failover m"))
        expect((config(west, "later", PAUSED), committed(west, "jobs")), ("true", []), "the copy")
        pause(west, False)
        await_survivors(west, "sent")


def test_a_restored_cluster_loses_no_waiting_record(site):
    own = settings(site, "store")
    old, new = site.node("schedule-old", own), site.node("schedule-new", own)
    prepare(old)
    # The report does not count the scheduler's group. A backup that has this one has both.
    with consumer(old, "later-than-the-progress") as client:
        client.commit(offsets=[TopicPartition("jobs", 0, 0)], asynchronous=False)

    def backup():
        """The holding topic's saved end, and the number of groups with saved positions."""
        done = new.attempt(*RESTORE, "--dry-run", "-o", "json")
        if done.returncode:
            return done.stderr
        report = json.loads(done.stdout)
        ends = {one["name"]: one["partitions"][0]["end_offset"] for one in report["topics"]}
        return ends.get("later"), saved_groups(report)[0]

    eventually(backup, (2, 1), "the backup of the progress")
    fill(old, "later", ["soon"], "--deliver-after=3s")
    eventually(backup, (3, 1), "the backup of the last record")
    old.kill()
    has("\n".join(ask(new, *RESTORE)["changed"]), "may send their last records again: later")
    await_survivors(new, "sent", "soon")


def test_a_restored_topic_sends_by_itself_only_in_place_of_its_source(site):
    node, _ = start(site, "schedule")
    prepare(node)
    saved(node, "later")
    has(refusal(node, "group", "restore", GROUP), "corelog topic restore")
    source = f"--id={ask(node, 'topic', 'describe', 'later')['id']}"

    def restore_beside():
        """The progress may be saved after the topic."""
        report = ask(node, "topic", "restore", "later", source, "--as=beside")
        has("\n".join(report["changed"]), f"corelog topic alter beside --config {PAUSED}=false")
        expect(config(node, "beside", PAUSED), "true", "the copy's pause")
        offset, metadata = progress(node, "beside")
        node.cli("topic", "delete", "beside", "--yes")
        return offset, bool(metadata)

    eventually(restore_beside, (1, True), "the copy's progress")
    expect(committed(node, "jobs"), ["sent"], "the sent records")

    fill(node, "later", ["soon"], "--deliver-after=3s")
    saved(node, "later")
    node.cli("topic", "delete", "later", "--yes")
    eventually(lambda: node.attempt("topic", "restore", "later", "--dry-run").returncode, 0,
               "the store's record of the deletion")
    has("\n".join(ask(node, "topic", "restore", "later")["changed"]), "sends to jobs again")
    await_survivors(node, "sent", "soon")
