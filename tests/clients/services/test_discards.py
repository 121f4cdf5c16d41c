"""A job waits for its dead letter, and one that is discarded is logged and counted."""

import json

from tests.clients.services.test_queues import (
    await_letters,
    dead_letters,
    depth,
    fill,
    queue,
    work,
)
from tests.clients.services.test_redrive import (
    DEAD_LETTER_TOPIC,
    GROUP_RESOURCE,
    QUICK,
    UNCOMMITTED,
    single,
)
from tests.clients.services.test_validation import connect
from tests.clients.suite.report import eventually, expect


def delayed(node):
    """The exit code of `cluster status`, and what it says about dead letters."""
    done = node.attempt("cluster", "status", "-o", "json")
    found = json.loads(done.stdout)["findings"]
    return done.returncode, " ".join(
        json.dumps(one) for one in found if one["kind"] == "dead_letters_delayed")


def set_unchecked(node, group, topic):
    """Like Kafka's, the broker accepts a dead-letter topic that takes no letters."""
    configs = [{"Name": DEAD_LETTER_TOPIC, "Value": topic}]
    resource = {"ResourceType": GROUP_RESOURCE, "ResourceName": group, "Configs": configs}
    [result] = connect(node).send("IncrementalAlterConfigs", 1, Resources=[resource])["Responses"]
    expect(result["ErrorCode"], 0, f"the config of {group}")


def test_a_job_waits_for_a_dead_letter_topic_that_takes_its_letter(site):
    node = single(site)
    node.cli("topic", "create", "dlq.closed")
    for name, topic, cause, remedy in (
        ("held-missing", "dlq.typo", "does not exist", "topic create dlq.typo --config"),
        ("held-prefix", "letters", "must begin with", "such as `dlq.letters`"),
        ("held-closed", "dlq.closed", "does not allow", "config set topic dlq.closed"),
    ):
        queue(node, name)
        refused = node.attempt("config", "set", "group", name, f"{DEAD_LETTER_TOPIC}={topic}")
        assert refused.returncode == 1 and remedy in refused.stderr, refused
        assert topic not in node.cli("config", "get", "group", name)
        set_unchecked(node, name, topic)
        fill(node, name, "a")
        work(node, name, "-n", "1", "--exec", "exit 65")
        if name != "held-closed":
            advice = node.attempt("group", "redrive", name).stderr
            assert "stay in their queues" in advice and remedy in advice, advice
        node.await_log(name, topic, cause)
        code, text = delayed(node)
        assert code and all(part in text for part in (name, topic, cause)), (code, text)
        assert name != "held-prefix" or r'\"dlq.\"' in text, text
        expect(depth(node, name), 1, f"the depth of {name}")
        node.cli("config", "set", "group", name, *dead_letters(node, name))
        await_letters(node, name, 1)
        eventually(lambda name=name: (depth(node, name), delayed(node)), (0, (0, "")), "the end")


def discarded(node, cause):
    return node.metric(f'corelog_share_discarded_records_total{{cause="{cause}')


def test_every_discarded_job_is_logged_and_counted(site):
    node = single(site)
    for cause, flags, words in (
        ("rejected", ["-n", "20", "--exec", "exit 65"], "rejected by a worker"),
        ("exhausted", ["-n", "40", "--exec", "exit 1"], "share.delivery.count.limit"),
        ("deleted", ["-n", "1"], "deleted from the topic"),
    ):
        name = queue(node, f"discards-{cause}", "share.delivery.count.limit=2")
        before = discarded(node, cause)
        fill(node, name, ["accepted", *range(20)])
        work(node, name, "-n", "1")
        if cause == "deleted":
            node.cli("topic", "delete-records", name, "--before", "end")
            fill(node, name, ["later"])
        work(node, name, *flags)
        eventually(lambda cause=cause: discarded(node, cause), before + 20, f"the {cause} jobs")
        node.await_log("WARN", name, "has discarded", "to 20", words)


def test_a_job_that_is_deleted_before_its_letter_has_a_copy_is_counted(site):
    node = single(site)
    name, before = queue(node, "discards-uncopied"), discarded(node, "deleted")
    set_unchecked(node, name, "dlq.absent")
    fill(node, name, "a")
    work(node, name, "-n", "1", "--exec", "exit 65")
    node.cli("topic", "delete-records", name, "--before", "end")
    # Another isolation level empties the leader's cache.
    node.cli("config", "set", "group", name, *dead_letters(node, name, UNCOMMITTED))
    await_letters(node, name, 1)
    eventually(lambda: discarded(node, "deleted"), before + 1, "the deleted jobs")
    node.await_log("WARN", name, "has discarded 1 job", "deleted from the topic")


def leave_work(node, partitions):
    """Each partition of `held` has a job that waits for its letter. `idle` has unfinished jobs."""
    for name in ("held", "idle"):
        queue(node, name, partitions=partitions)
        for partition in range(partitions):
            fill(node, name, "a", "--partition", str(partition))
    set_unchecked(node, "held", "dlq.held")
    node.cli("group", "reset", "idle", "--type", "share", "--topic", "idle", "--to", "earliest")
    work(node, "held", "-n", str(partitions), "--exec", "exit 65")


def expect_work_done(nodes, partitions):
    node = nodes[0]

    def scraped(value):
        """A scrape has a survey of lag, which a busy broker otherwise makes rarely."""
        return sum(discarded(one, "deleted") for one in nodes), value()

    eventually(lambda: scraped(lambda: "does not exist" in delayed(node)[1]), (partitions, True),
               "the deleted jobs and the finding")
    assert delayed(node)[0], "the status is healthy"
    dead_letters(node, "held")
    eventually(lambda: scraped(lambda: (depth(node, "held"), depth(node, "idle"))),
               (partitions, (0, 0)), "the deleted jobs and the depths")
    await_letters(node, "held", partitions)
    assert any('"idle" has discarded 1 job' in one.logged() for one in nodes)


def test_no_worker_is_needed_after_a_restart(site):
    node = site.node("discards-restart", QUICK)
    leave_work(node, 1)
    node.broker.restart()
    eventually(lambda: "does not exist" in delayed(node)[1], True, "the finding without a scrape")
    node.cli("topic", "delete-records", "idle", "--before", "end")
    expect_work_done([node], 1)


def test_no_worker_is_needed_after_a_change_of_leader(site):
    """Each broker leads a partition, so most leaders are not the groups' coordinator."""
    nodes = site.new_cluster("discards-leader", QUICK, is_secured=False)
    leave_work(nodes[0], 3)
    nodes[2].broker.restart()
    nodes[0].cli("topic", "delete-records", "idle", "--before", "end")
    expect_work_done(nodes, 3)
