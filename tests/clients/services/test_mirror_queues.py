"""A mirror and the queues that have never had a worker, which no broker lists as groups."""

import pytest

from tests.clients.services.test_mirror_sync import Mirror, Tap, config, topic
from tests.clients.services.test_queues import fill, queue, work
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import expect

RESET, LIMIT = "share.auto.offset.reset", "share.delivery.count.limit"
LIST_CONFIG_RESOURCES = 74


def test_the_first_worker_after_a_promotion_gets_all_jobs(site):
    source, target = (site.node(f"idle-{it}", NO_SERVICES) for it in "ab")
    source.cli("queue", "create", "idle", "--partitions=1", "--dead-letter-topic=dlq.letters")
    fill(source, "idle", range(3))
    for name in ("idle-late", "idle-used", "idle-sealed", "idle-local"):
        topic(source, name, 1)
    queue(source, "other")
    for name in ("idle-used", "idle-local"):
        target.cli("config", "set", "group", name, f"{RESET}=earliest", f"{LIMIT}=3")
    with Mirror(target, "idle", source.bootstrap) as mirror:
        mirror.follows(lambda: config(target, "idle", RESET, "group"), "earliest", "the config")
        mirror.follows(lambda: mirror.status()["lag_records"], 0, "the lag")
        expect(work(target, "idle-used", "-n", "1"), ["0"], "a worker that has moved early")
        target.cli("mirror", "promote", "idle", "--topics", "idle-sealed")
        target.cli("config", "set", "group", "idle-sealed", f"{LIMIT}=3")
        for name in ("idle-used", "idle-sealed", "idle-late"):
            source.cli("config", "set", "group", name, f"{LIMIT}=7")
        target.cli("mirror", "promote", "idle")
    for name, key, value in [
        ("idle", "errors.deadletterqueue.topic.name", "dlq.letters"),
        ("idle-late", LIMIT, "7"),
        ("idle-used", LIMIT, "3"),
        ("idle-sealed", LIMIT, "3"),
        ("idle-local", LIMIT, "3"),
        ("other", RESET, "latest"),
    ]:
        expect(config(target, name, key, "group"), value, f"{key} of {name}")
    expect(work(target, "idle", "-n", "3"), ["0", "1", "2"], "the first worker's jobs")


def test_a_source_that_is_older_than_queues_causes_no_problem(site):
    tap = Tap()
    tap.is_old, address = True, f"127.0.0.1:{tap.port}"
    source = site.node("idle-old-a", NO_SERVICES | {"advertised.listeners": f"CLIENT://{address}"})
    tap.start(source.ports["client"])
    target = site.node("idle-old-b", NO_SERVICES)
    topic(source, "old", 1)
    with Mirror(target, "old", address) as mirror:
        mirror.follows(lambda: mirror.status()["lag_records"], 0, "the lag")
        mirror.follows(lambda: mirror.status()["problems"], [], "the problems")
    expect(tap.counts[LIST_CONFIG_RESOURCES], 0, "requests that the source does not serve")


@pytest.mark.parametrize("is_granted_late", [False, True], ids=["granted", "late"])
def test_such_a_queue_is_found_with_the_right_and_without_a_denial(site, is_granted_late):
    name = f"rights-{int(is_granted_late)}"
    source, target = (site.node(f"idle-{name}-{it}", NO_SERVICES, is_secured=True) for it in "ab")
    fill(source, queue(source, name), range(2))
    source.allow("alice", "--operation", "read,describe-configs", "--topic", "*")
    source.allow("alice", "--operation", "describe", "--group", "*", "--cluster")
    grant = ("alice", "--operation", "describe-configs", "--group", name, "--cluster")
    if not is_granted_late:
        source.allow(*grant)
    login = ("--from-config", source.command(user="alice")[-1])
    with Mirror(target, name, source.bootstrap, *login) as mirror:
        mirror.follows(lambda: mirror.status()["lag_records"], 0, "the lag")
        mirror.sync()
        if is_granted_late:
            mirror.reports("config_omitted", "lacks DescribeConfigs on the cluster")
        mirror.follows(lambda: [one["is_fault"] for one in mirror.status()["problems"]],
                       [False] if is_granted_late else [], "the problems")
        wanted = "latest" if is_granted_late else "earliest"
        mirror.follows(lambda: config(target, name, RESET, "group"), wanted, "before the promotion")
        assert 'audit: denied principal="User:alice"' not in source.logged()
        if is_granted_late:
            source.allow(*grant)
            mirror.follows(lambda: mirror.status()["problems"], [], "the problems with the right")
        target.cli("mirror", "promote", name)
    expect(work(target, name, "-n", "2"), ["0", "1"], "the first worker's jobs")
