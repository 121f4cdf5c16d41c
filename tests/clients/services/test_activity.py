"""`corelog cluster activity`, and the dry runs of `drain` and `undrain`."""

import contextlib
import json
import threading
import time

from confluent_kafka import Producer

from tests.clients.suite.report import eventually, expect

WAIT_S = 90
PERIOD_MS = 5000


def found(node, *arguments, user="admin"):
    return json.loads(node.cli(*arguments, "-o", "json", user=user))


def activity(node, *flags, user="admin"):
    return found(node, "cluster", "activity", *flags, user=user)


def until(node, look, wanted, what, *flags, user="admin"):
    eventually(lambda: look(activity(node, *flags, user=user)), wanted, what, WAIT_S)


def names(rows):
    return sorted(row["name"] for row in rows or [])


def hottest(report):
    cores = [core for broker in report["brokers"] for core in broker["cores"]]
    return [one for core in cores for one in core["hottest_partitions"]]


def latest(report, column):
    """The sum of the brokers' last samples."""
    return sum(([0, *broker["history"][column]])[-1] or 0 for broker in report["brokers"])


def lagging(node, group, topic, records):
    """A group whose next record is an hour old."""
    node.cli("topic", "create", topic, "--partitions", "1")
    producer = Producer(node.kafka_config())
    for _ in range(records):
        producer.produce(topic, b"x" * 100, timestamp=int(time.time() - 3600) * 1000)
    expect(producer.flush(WAIT_S), 0, "unsent records")
    node.cli("group", "reset", group, "--topic", topic, "--to", "earliest")


@contextlib.contextmanager
def traffic(node, *topics):
    producer, done = Producer(node.kafka_config() | {"log_level": 0}), threading.Event()

    def send():
        while not done.wait(0.05):
            for topic in topics:
                producer.produce(topic, b"x" * 1000, partition=0)
            producer.poll(0)

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
        producer.purge()


def test_history_without_a_listener(site):
    off = ("http.listener", "console.listener", "rest.listener", "schema.registry.listener")
    node = site.node("activity", dict.fromkeys(off, "off"))
    lagging(node, "late", "old", 7)
    with traffic(node, "old"):
        until(node, lambda it: latest(it, "produce_p99_ms") > 0, True, "a latency", "--no-rates")
        until(node, lambda it: latest(it, "lag_records") > 7, True, "the lag", "--no-rates")
        report = activity(node)
        text = node.cli("cluster", "activity")
    for words in ("produce p99", "hottest partitions", "old-0", "busiest topic", "late"):
        assert words in text, text
    (broker,), (group,) = report["brokers"], report["groups"]
    history, times = broker["history"], broker["history"]["time_ms"]
    expect({len(column) for column in history.values()}, {len(times)}, "lengths of the columns")
    expect(sorted({it for it in times if it % PERIOD_MS == 0}), times, "the times")
    assert max(history["bytes_in_per_second"]) > max(history["records_in_per_second"]) > 0, history
    assert history["lag_seconds"][-1] >= 3600 and history["log_bytes"][-1] > 700, history
    assert 0 < history["disk_free_bytes"][-1] <= history["disk_total_bytes"][-1], history
    assert (group["name"], group["members"]) == ("late", 0) and group["seconds"] >= 3600, group
    assert report["topics"][0]["name"] == "old" and report["topics"][0]["bytes_in_per_second"] > 0

    def times_of(*flags):
        return activity(node, *flags)["brokers"][0]["history"]["time_ms"]

    expect(times_of("--since", str(times[-1] - 1))[0], times[-1], "the first sample with --since")
    assert times[-1] not in times_of("--since", str(times[-1]))
    expect(times_of("--no-history"), [], "samples with --no-history")
    expect(activity(node, "--no-rates")["topics"], None, "topics with --no-rates")
    for flags, code, words in (
        (["--topic", "none"], 1, "there is no topic `none`"),
        (["--since=-1"], 2, "--since"),
        (["--topic", "old", "--no-rates"], 2, "cannot be used with"),
    ):
        done = node.attempt("cluster", "activity", *flags)
        assert done.returncode == code and words in done.stderr, done


def test_rights(site):
    node = site.node("activity-rights", is_secured=True)
    for name in ("open", "secret"):
        lagging(node, f"{name}-group", name, 1)
    node.allow("frank", "--operation", "Describe", "--topic", "open", "--group", "open-group")
    denied = node.attempt("cluster", "activity", user="frank")
    assert denied.returncode == 1 and "CLUSTER_AUTHORIZATION_FAILED" in denied.stderr, denied
    node.allow("frank", "--operation", "Describe", "--cluster")

    def seen(report):
        topics = [name for name in names(report["topics"]) if not name.startswith("__")]
        return topics, names(report["groups"])

    with traffic(node, "open", "secret"):
        until(node, seen, (["open", "secret"], ["open-group", "secret-group"]), "the admin's")
        report, only = activity(node, user="frank"), activity(node, "--topic", "open")
        text = node.cli("cluster", "activity", user="frank")
    expect(seen(report), (["open"], ["open-group"]), "the names that frank sees")
    expect({one["topic"] for one in hottest(report)}, {"open", None}, "frank's partitions")
    assert "secret" not in json.dumps(report) + text and "(hidden)" in text, text
    expect((names(only["topics"]), len(hottest(only))), (["open"], 1), "with --topic")
    denied = node.attempt("cluster", "activity", "--topic=secret", user="frank")
    assert denied.returncode == 1 and "that you may describe" in denied.stderr, denied


def test_cluster_with_a_node_down(site):
    one, two, three = site.new_cluster("activity", is_secured=False)
    spread = [f"spread-{number}" for number in range(3)]
    for topic in spread:
        one.cli("topic", "create", topic, "--partitions", "3")

    def leaders():
        return [node["leaders"] for node in found(one, "cluster", "status")["nodes"]]

    eventually(leaders, [3, 3, 3], "the leaders", WAIT_S)
    preview = found(one, "cluster", "drain", "2", "--dry-run")
    assert preview["dry_run"] and preview["safe_to_stop"] and preview["pending"] in (3, 4), preview
    expect(leaders(), [3, 3, 3], "the leaders after a dry run")
    one.cli("cluster", "drain", "2")
    expect(found(one, "cluster", "undrain", "2", "--dry-run")["elections"], 3, "the elections")
    status = found(one, "cluster", "status")
    expect([(it["kind"], it["node"]) for it in status["findings"]], [("drained", 2)], "findings")
    expect([it["replicas"] for it in status["nodes"][1]["directories"]], [9], "the directories")
    with traffic(one, *spread):
        until(two, lambda it: names(it["topics"]), spread, "the topics of all leaders")
    three.kill()

    def states(report):
        return [(it["error"] is None, bool(it["history"]["time_ms"])) for it in report["brokers"]]

    until(one, states, [(True, True), (True, True), (False, False)], "the brokers")
    assert f"broker 3: {three.bootstrap} refuses connections" in one.cli("cluster", "activity")
