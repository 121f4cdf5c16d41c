"""What the commands say about holding topics, and the mistakes that they stop."""

import json

import pytest

from tests.clients.services.scheduling_support import (
    HOUR_MS,
    TARGET,
    bounds,
    create,
    let_pass,
    schedule,
)
from tests.clients.services.test_questions import on_terminal
from tests.clients.services.test_queues import ask, fill
from tests.clients.services.test_takeover import has
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import eventually, expect


@pytest.fixture
def node(site):
    return site.node("scheduling", NO_SERVICES)


def test_produce_checks_a_time_before_it_sends(node):
    later = schedule(node, "jobs")
    for topic, flags, code, said in (
        (later.name, ["--deliver-at=tomorrow"], 2, "is not a time"),
        (later.name, ["--deliver-after=600"], 2, "lacks a unit"),
        (later.name, ["--deliver-after=1s", "--deliver-at=2030-01-01T00:00:00Z"], 2, "cannot be"),
        (later.name, ["--deliver-after=1s", "--timestamp=@5"], 2, "cannot be used with"),
        (later.target, ["--deliver-after=1s"], 1, f"--config {TARGET}=jobs"),
    ):
        done = node.attempt("produce", topic, *flags, input="x\n")
        expect((done.returncode, bounds(node, topic)), (code, (0, 0)), f"the result of {flags}")
        has(done.stderr, said)
    past = node.attempt("produce", later.name, "--deliver-at=2020-01-01T00:00:00Z", input="x\n")
    expect(past.returncode, 0, past.stderr)
    has(past.stderr, "due at once")


def test_a_producer_needs_no_right_to_the_configs(site):
    node = site.secured
    later = schedule(node, "jobs")
    node.allow("alice", "--operation", "write", "--topic", "jobs", "--prefixed")
    later.due_ms["x"] = 0
    done = node.attempt("produce", later.name, "--deliver-after=1s", user="alice", input="x\n")
    expect(done.returncode, 0, done.stderr)
    has(done.stderr, "DESCRIBE_CONFIGS")
    later.await_values("x")


def test_a_missing_target_is_named(node):
    create(node, "jobs")
    for line, is_missing in (
        (f"topic create later --config {TARGET}=jbos", True),
        (f"topic create other --config {TARGET}=jobs", False),
        (f"topic alter other --config {TARGET}=jbos", True),
        (f"config set topic other {TARGET}=jbos", True),
        (f"config set topic later {TARGET}=jobs", False),
    ):
        done = node.attempt(*line.split())
        is_named = "the target `jbos` does not exist" in done.stderr
        expect((done.returncode, is_named), (0, is_missing), f"{line}: {done.stderr}")


def test_a_config_without_effect_names_the_holding_topic(node):
    later = schedule(node, "jobs")
    for line, said in (
        ("topic alter jobs --config delivery.paused=true", f"send to it: `{later.name}`"),
        ("config set topic jobs delivery.grace.ms=1m", f"send to it: `{later.name}`"),
        ("topic create plain --config delivery.max.delay.ms=1d", f"a topic with a {TARGET}"),
        (f"topic alter {later.name} --config delivery.paused=true", ""),
    ):
        done = node.attempt(*line.split())
        expect((done.returncode, "has no effect" in done.stderr), (0, bool(said)), f"{done}")
        has(done.stderr, said)


def test_removing_a_target_says_what_stops(node):
    later = schedule(node, "jobs")
    later.hold({"sent": 0, "distant": HOUR_MS})
    later.await_values("sent")
    line = ("topic", "alter", later.name, "--unset", TARGET)
    has(node.cli(*line, "--dry-run"), "delivery would stop", "2 records, sent and waiting ones")
    has(node.cli(*line), "scheduled delivery has stopped")


def test_a_person_is_asked_before_records_are_sent_or_given_up(node, tmp_path):
    later = schedule(node, "jobs")
    later.hold({"a": HOUR_MS, "b": HOUR_MS})
    create(node, "full")
    fill(node, "full", range(3))
    file = tmp_path / "cluster.toml"
    file.write_text(f"[[topic]]\nname = 'full'\nconfigs.{TARGET} = 'jobs'\n")
    sending = "to `jobs`, except any that it has sent before. It stores up to 3 records in all"
    for line, verb, said in (
        (f"config set topic full {TARGET}=jobs", "send", sending),
        (f"apply {file}", "apply", sending),
        (f"topic alter {later.name} --unset {TARGET}", "stop", "will not send its waiting records"),
        (f"topic delete {later.name}", "delete", "will never reach `jobs`"),
        ("topic delete jobs", "delete", f"target of the holding topic `{later.name}`"),
    ):
        code, screen = on_terminal(node, line, "no", verb=verb)
        expect(code, 1, screen)
        has(screen, said, "nothing was changed")
        has(node.attempt(*line.split(), "--dry-run").stdout, said)
    create(node, "empty")
    for line in (f"topic alter empty --config {TARGET}=jobs", f"topic alter empty --unset {TARGET}",
                 f"topic alter {later.name} --config retention.ms=1 --config retention.bytes=0"):
        expect(ask(node, *line.split(), "--dry-run")["loss"], None, line)
        node.cli(*line.split())
    has(node.cli("topic", "retention", later.name), "waiting records stay")
    expect(later.values(), [], "the records before an answer")
    line = f"config set topic full {TARGET}=jobs"
    expect(on_terminal(node, line, "send", verb="send")[0], 0, "the exit code")
    later.due_ms |= dict.fromkeys("012", 0)
    later.await_values(*"012")


def test_topics_with_waiting_records_are_not_unused(node):
    later = schedule(node, "jobs")
    later.hold({"distant": HOUR_MS})
    create(node, "idle")

    def unused():
        return ask(node, "topic", "list", "--unused=1s")

    eventually(lambda: [one["name"] for one in unused()["topics"]], ["idle"], "the unused topics")
    reasons = {one["name"]: one["reason"] for one in unused()["undecided"]}
    has(reasons[later.target], "scheduled records may wait")


def test_an_export_has_the_target_and_pruning_keeps_the_rest(node):
    later = schedule(node, "jobs")
    later.hold({"sent": 0})
    later.await_values("sent")
    later.alter("delivery.paused=true")
    exported = node.cli("export", "--kind=topics,groups")
    has(exported, f'"{TARGET}" = "jobs"')
    expect([name for name in ("delivery.paused", "__corelog") if name in exported], [], exported)
    file = f"[[topic]]\nname = '{later.name}'\nconfigs.{TARGET} = 'jobs'\n# end\n"
    pruning = ("apply", "-", "--prune", "--kind=topics,groups", "--allow-empty", "-o", "json")
    report = json.loads(node.cli(*pruning, input=file))
    expect((report["changes"], report["kept"]), ([], ["topic `jobs`"]), "what pruning does")
    later.alter("delivery.paused=false")
    let_pass(node)
    expect(later.values(), ["sent"], "the records after pruning")
