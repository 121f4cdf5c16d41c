"""`corelog queue create`: what it makes, what it completes, and what it refuses."""

from tests.clients.services.console_support import Console
from tests.clients.services.test_backoff import poll, stock_worker
from tests.clients.services.test_queues import ask, await_letters, describe, fields, fill, work
from tests.clients.suite.report import eventually, expect

ENABLED = "errors.deadletterqueue.group.enable=true"
HOLDS = "delivery.target.topic=due"
TEN_MINUTES_MS = 600_000


def news(created):
    """Whether each topic is new, and the number of new group configs."""
    topics = [not created[key]["existed"] for key in ("topic", "dead_letter_topic")]
    return [*topics, len(created["group"]["set"])]


def state(node, name):
    topics = [row["name"] for row in ask(node, "topic", "list")["topics"] if name in row["name"]]
    return topics, node.cli("config", "get", "group", name, "--all")


def test_a_new_queue_reads_from_the_start_and_keeps_dead_letters(site):
    node, name = site.cluster[0], "made"
    flags = ("--partitions=2", "--replication-factor=2", "--config=retention.ms=1d")
    before = state(node, name)
    assert "would create topic `made`" in node.cli("queue", "create", name, *flags, "--dry-run")
    expect(state(node, name), before, "the state after a dry run")
    created = ask(node, "queue", "create", name, *flags)
    expect(news(created), [True, True, 6], "what is new")
    for key, shape in (("topic", [name, 2, 2]), ("dead_letter_topic", [f"dlq.{name}", 1, 2])):
        expect(fields(created[key], "name", "partitions", "replication_factor"), shape, key)
    assert created["outlasts_ms"] > TEN_MINUTES_MS, created
    for again in (flags, ()):
        expect(news(ask(node, "queue", "create", name, *again)), [False, False, 0], "a repetition")
    assert f"corelog consume {name} --share-group {name}" in node.cli("queue", "create", name)
    fill(node, name, ["job"])
    work(node, name, "-n", "1", "--exec", "exit 65")
    await_letters(node, name, 1)
    expect(node.cli("consume", f"dlq.{name}"), "job\n", "the letter's copy")


def test_an_interrupted_creation_is_completed(site):
    node = site.plain
    letters = f"topic create dlq.NAME --config {ENABLED}"
    for number, (lines, expected) in enumerate((
        ([letters], [True, False, 6]),
        ([letters, "queue create NAME", "topic delete NAME"], [True, False, 0]),
        (["topic create NAME", "config set group NAME share.delivery.count.limit=10"],
         [False, True, 5]),
    )):
        name = f"completed-{number}"
        for line in lines:
            node.cli(*line.replace("NAME", name).split())
        [created] = Console.of(node).values("queue", "create", name)
        expect(news(created), expected, f"what is new after {lines}")


def test_a_conflict_changes_nothing(site):
    node, topic, group = site.plain, "topic create NAME --partitions 1", "config set group NAME"
    for number, (lines, flags, code, words) in enumerate((
        ([topic, "group reset NAME --topic NAME --to 0"], "", 1, "belongs to a consumer group"),
        ([topic], "--partitions 2", 1, "exists with --partitions 1, not 2"),
        ([topic], "--config retention.ms=1h", 1, "'retention.ms=3600000'"),
        (["topic create dlq.NAME"], "", 1, "does not allow dead letters"),
        ([f"{group} share.auto.offset.reset=latest"], "", 1, "has share.auto.offset.reset=latest"),
        ([f"{group} share.delivery.count.limit=3"], "", 1, "'share.delivery.count.limit=10'"),
        ([f"{group} errors.deadletterqueue.copy.record.enable=false"], "", 1, "enable=false"),
        ([], "--dead-letter-topic failed", 1, "must begin with `dlq.`"),
        ([], "--delivery-limit 1000", 1, "share.delivery.count.limit"),
        ([], "--config no.such.config=1", 1, "no.such.config"),
        ([], "--dead-letter-topic NAME", 2, "name another topic"),
        ([], "--backoff 2m --max-backoff 1m", 2, "raise it"),
        ([], "--backoff 2", 2, "lacks a unit"),
        ([f"{topic} --config {HOLDS}"], "", 1, "queue create due"),
        ([], f"--config {HOLDS}", 1, "a holding topic cannot be a queue"),
    )):
        name = f"conflict-{number:02}"
        for line in lines:
            node.cli(*line.replace("NAME", name).split())
        before = state(node, name)
        done = node.attempt("queue", "create", name, *flags.replace("NAME", name).split())
        assert done.returncode == code and words in done.stderr, done
        expect(state(node, name), before, f"the state after {lines} and `{flags}`")


def test_a_bad_name_for_dead_letters_is_not_recommended(site):
    site.plain.cli("queue", "create", "renamed")
    done = site.plain.attempt("queue", "create", "renamed", "--dead-letter-topic=dead")
    assert "must begin with `dlq.`" in done.stderr and "config set" not in done.stderr, done


def test_a_queue_is_described_before_its_first_worker(site):
    node, name = site.plain, "unworked"
    node.cli("queue", "create", name)
    said = node.cli("group", "describe", name)
    assert "no worker yet" in said and "share.delivery.count.limit = 10" in said, said
    expect(fields(describe(node, name), "type", "members", "partitions"), ["share", [], []], name)
    node.cli("group", "reset", "unworked-reader", "--topic", name, "--to", "0")
    for group, is_new in ((name, False), ("unworked-reader", False), ("unwroked", True)):
        done = node.attempt("config", "set", "group", group, "consumer.session.timeout.ms=50s")
        expect((done.returncode, "exists yet" in done.stderr), (0, is_new), f"{done}")
    expect(node.attempt("group", "describe", "unwroked").returncode, 1, "a name of no queue")


def test_the_groups_of_a_dead_letter_topic_are_named_before_it_is_harmed(site):
    node = site.plain
    node.cli("queue", "create", "harmed")
    for line, is_named in (
        ("topic delete dlq.harmed", True),
        ("topic alter dlq.harmed --config cleanup.policy=compact", True),
        ("topic delete harmed", False),
    ):
        said = node.cli(*line.split(), "--dry-run")
        expect("dead-letter topic of the share group `harmed`" in said, is_named, said)


def test_a_worker_that_polls_already_gets_the_first_job(site):
    node, name = site.plain, "awaited"
    with stock_worker(node, name) as worker:

        def has_joined():
            poll(worker)
            return node.attempt("group", "describe", name).returncode == 0

        eventually(has_joined, True, "the worker's group")
        node.cli("queue", "create", name, "--partitions=1")
        fill(node, name, [0])
        eventually(lambda: poll(worker), [(0, 1)], "the first job")
    expect(describe(node, name)["dead_letters"]["topic"], f"dlq.{name}", "the dead-letter topic")
