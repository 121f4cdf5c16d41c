"""Share groups and streams groups at the command line: `consume` as a worker, and `group`."""

import contextlib
import json
import shlex
import signal
import subprocess
import time
import uuid

from confluent_kafka import Producer

from tests.clients.differential.connection import Connection
from tests.clients.services.console_support import Console
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import eventually, expect

HOUR_S = 3600
INVALID_REQUEST = 42
WAIT_S = 60


def ask(node, *arguments, user="admin"):
    return json.loads(node.cli(*arguments, "-o", "json", user=user))


def fields(row, *names):
    return [row[name] for name in names]


def fill(node, topic, values, *flags):
    node.cli("produce", topic, *flags, input="".join(f"{value}\n" for value in values))


def queue(node, name, *configs, partitions=1):
    """A topic, and the configs of a share group of the same name that begins at its start."""
    node.cli("topic", "create", name, "--partitions", str(partitions))
    node.cli("config", "set", "group", name, "share.auto.offset.reset=earliest", *configs)
    return name


def dead_letters(node, name, *configs):
    """The configs of a group whose dead letters go to a new topic `dlq.NAME`."""
    switch = "errors.deadletterqueue.group.enable=true"
    node.cli("topic", "create", f"dlq.{name}", "--partitions", "1", "--config", switch)
    return f"errors.deadletterqueue.topic.name=dlq.{name}", *configs


def work(node, name, *flags, group=None):
    """The lines that a worker prints."""
    return node.cli("consume", name, "--share-group", group or name, *flags).splitlines()


@contextlib.contextmanager
def worker(node, name, *flags):
    command = node.command("consume", name, "--share-group", name, *flags)
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, text=True, **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


def until(path):
    """A shell command that ends once `path` exists, or its worker is gone."""
    return f"until [ -e {shlex.quote(str(path))} ] || ! kill -0 $PPID; do sleep 0.1; done"


def describe(node, group):
    return ask(node, "group", "describe", group)


def depth(node, group):
    return sum(row["depth"] or 0 for row in describe(node, group)["partitions"])


def await_letters(node, group, count):
    eventually(lambda: describe(node, group)["dead_letters"]["waiting"], count, "the dead letters")


def test_a_worker_takes_exactly_its_count(site):
    node = site.plain
    name = queue(node, "queue-count")
    fill(node, name, range(10))
    expect(work(node, name, "-n", "3"), ["0", "1", "2"], "the first worker's records")
    group = describe(node, name)
    expect(fields(group, "type", "state", "members"), ["share", "Empty", []], "the group")
    expect(fields(group["partitions"][0], "start", "latest", "depth"), [3, 10, 7], "the queue")
    [row] = ask(node, "group", "list", "--type", "share", "--lag", "--topic", name)["groups"]
    expect(fields(row, "name", "members", "lag"), [name, 0, 7], "the list's row")
    counts = work(node, name, "-n", "2", "--exec", "echo $RECORD_OFFSET $RECORD_DELIVERY_COUNT")
    expect(counts, ["3 1", "4 1"], "the offsets and their delivery counts")
    expect(work(node, name, "--idle", "2s", "-f", r"%o=%v\n"), [f"{n}={n}" for n in range(5, 10)],
           "the other records")
    expect(depth(node, name), 0, "the depth")


def test_workers_share_the_partitions_of_a_cluster(site):
    node = site.cluster[0]
    name = queue(node, "queue-shared", partitions=3)
    for partition in range(3):
        fill(node, name, range(partition, 60, 3), "--partition", str(partition))
    with worker(node, name, "--exec", "cat") as one, worker(node, name) as other:

        def ends():
            found = node.attempt("group", "describe", name, "-o", "json").stdout or "{}"
            return [row["start"] for row in json.loads(found).get("partitions", [])]

        eventually(ends, [20, 20, 20], "the start offsets")
        eventually(lambda: len(describe(node, name)["members"]), 2, "the members")
        taken = []
        for process, stop in ((one, signal.SIGTERM), (other, signal.SIGINT)):
            process.send_signal(stop)
            out, errors = process.communicate(timeout=WAIT_S)
            expect((process.returncode, errors), (0, ""), "the end of a worker")
            taken += map(int, out.split())
    expect(sorted(taken), list(range(60)), "the records")
    expect(describe(node, name)["state"], "Empty", "the state after the workers have left")


def test_a_worker_outlasts_its_leader(site):
    nodes = site.new_cluster("queue-failover", is_secured=False)
    name = queue(nodes[0], "queue-failover")
    leader = ask(nodes[0], "topic", "describe", name)["partitions"][0]["leader"]
    other = nodes[leader % 3]
    fill(other, name, "a")
    with worker(nodes[leader - 1], name, "-n", "2") as process:
        expect(process.stdout.readline(), "a\n", "the first record")
        eventually(lambda: depth(other, name), 0, "the depth")
        nodes[leader - 1].kill()
        fill(other, name, "b")
        out, errors = process.communicate(timeout=2 * WAIT_S)
        expect(out, "b\n", f"the record after the failover, with {errors!r}")
    eventually(lambda: depth(other, name), 0, "the depth")


def test_transaction_markers_do_not_block_a_queue(site):
    node = site.plain
    name = queue(node, "queue-markers")
    producer = Producer(node.kafka_config() | {"transactional.id": name, "log_level": 0})
    producer.init_transactions(WAIT_S)
    for value in "ab":
        producer.begin_transaction()
        producer.produce(name, value)
        producer.commit_transaction(WAIT_S)
    expect(work(node, name, "--idle", "2s"), ["a", "b"], "the records")
    expect(describe(node, name)["partitions"][0]["start"], 4, "the start offset")


def test_a_group_gets_only_committed_jobs_by_default(site):
    node = site.plain
    name, eager = queue(node, "queue-committed"), "queue-uncommitted"
    node.cli("config", "set", "group", eager, "share.auto.offset.reset=earliest",
             "share.isolation.level=read_uncommitted")
    producer = Producer(node.kafka_config() | {"transactional.id": name, "log_level": 0})
    producer.init_transactions(WAIT_S)
    commit, abort = producer.commit_transaction, producer.abort_transaction
    for value, finish in (("aborted", abort), ("committed", commit), ("open", producer.flush)):
        producer.begin_transaction()
        producer.produce(name, value)
        producer.flush(WAIT_S)
        finish(WAIT_S)
    expect(work(node, name, "-n", "3", group=eager), ["aborted", "committed", "open"], "all jobs")
    expect(work(node, name, "-n", "1"), ["committed"], "the first job")
    fill(node, name, ["later"])
    expect(work(node, name, "--idle", "1s"), [], "the jobs of and behind an open transaction")
    abort(WAIT_S)
    expect(work(node, name, "-n", "1"), ["later"], "the job after the abort")


def test_the_holder_is_shown_and_keeps_its_lock(site):
    node, gate = site.plain, site.directory / "queue-held"
    name = queue(node, "queue-held", "share.record.lock.duration.ms=4000")
    fill(node, name, "a", "--timestamp", f"@{int((time.time() - HOUR_S) * 1000)}")
    script = f"[ $RECORD_DELIVERY_COUNT = 2 ] || exit 1; echo held; {until(gate)}"
    with worker(node, name, "-n", "2", "--exec", script) as process:
        expect(process.stdout.readline(), "held\n", "the second delivery")
        fill(node, name, "b")
        group = describe(node, name)
        [row], [member] = group["partitions"], group["members"]
        expect(fields(row, "depth", "acquired", "redeliveries"), [2, 1, 1], "the queue")
        oldest = fields(row["oldest"], "offset", "delivery_count", "holder")
        expect(oldest, [0, 2, member["id"]], "the oldest record")
        expect(row["oldest"]["age_seconds"] // HOUR_S, 1, "its age in hours")
        expect(node.cli("group", "describe", name).count(member["id"]), 2, "the id in the text")
        for change in (("reset", name, "--topic", name, "--to", "end"), ("delete", name)):
            assert "it has members" in node.attempt("group", *change).stderr, change
        # Without renewals the lock would end meanwhile, and the acceptance would be refused.
        time.sleep(5)
        gate.touch()
        expect(process.wait(WAIT_S), 0, "the exit code")
    expect(depth(node, name), 1, "the depth")


def test_a_worker_that_cannot_work_accepts_nothing(site):
    node = site.plain
    name = queue(node, "queue-broken")
    fill(node, name, "ab")
    done = node.attempt("consume", name, "--share-group", name, "--exec", "no-such-command")
    assert done.returncode == 1 and "cannot be run" in done.stderr, done
    with worker(node, name) as process:
        process.stdout.close()
        expect(process.wait(WAIT_S), 0, "the exit code after a closed pipe")
    expect(depth(node, name), 2, "the depth")
    for flags in (
        "--exec true",
        "--idle 1s",
        "--exec true --from 1",
        "--share-group g --filter key",
        "--share-group g --newest 1",
        "--share-group g --idle soon",
    ):
        expect(node.attempt("consume", name, *flags.split()).returncode, 2, flags)


def test_an_idle_worker_ends_after_its_topic_is_deleted(site):
    node = site.plain
    name = queue(node, "queue-deleted")
    fill(node, name, "a")
    script = f"cat; {shlex.join(node.command('topic', 'delete', name))} >&2"
    done = node.attempt("consume", name, "--share-group", name, "--idle", "1s", "--exec", script)
    expect((done.returncode, done.stdout), (0, "a\n"), f"the end, with {done.stderr!r}")
    done = node.attempt("consume", name, "--share-group", name, "--idle", "1s")
    assert done.returncode == 1 and name in done.stderr, done


def test_reset_makes_and_moves_a_share_group(site):
    node, name = site.plain, "queue-reset"
    node.cli("topic", "create", name, "--partitions", "1")
    fill(node, name, "abcd")
    for flags, before, after, records in (
        ("--type share --to 1", None, 1, "bc"),
        ("--to earliest --dry-run", 3, 0, "d"),
        ("--by -4", 4, 0, "a"),
    ):
        [row] = ask(node, "group", "reset", name, "--topic", name, *flags.split())["partitions"]
        expect(fields(row, "before", "after"), [before, after], flags)
        expect(work(node, name, "-n", str(len(records))), list(records), f"the records: {flags}")
    node.cli("group", "delete", name)
    for command, words in (("describe", "no group"), ("redrive", "no share group")):
        assert words in node.attempt("group", command, name).stderr, command
    node.cli("group", "reset", name, "--topic", name, "--to", "0")
    done = node.attempt("consume", name, "--share-group", name)
    assert done.returncode == 1 and "GROUP_ID_NOT_FOUND" in done.stderr, done


def test_share_groups_series_have_their_own_bound(site):
    bound, metric = "metrics.share.groups.max", "corelog_share_delivered_records_total"
    quick = NO_SERVICES | {"share.coordinator.state.topic.num.partitions": 1}
    node = site.node("queue-series", quick | {"metrics.series.max": 1, bound: 2})
    for name in "abcd":
        fill(node, queue(node, name), ["job"])
        work(node, name, "-n", "1")
    lines = node.metrics.get("/metrics").body.decode().splitlines()
    series = sorted(line.removeprefix(metric) for line in lines if line.startswith(metric))
    expect(series, ['{group="(others)"} 2', '{group="a"} 1', '{group="b"} 1'], "the deliveries")
    node.await_log("limit reached", bound)
    expect(node.logged().count("share-group-metrics"), 1, "the warnings")


def test_dead_letters_go_back_once_with_their_headers(site):
    node, name = site.plain, "queue-dead"
    queue(node, name, *dead_letters(node, name, "share.delivery.count.limit=2"), partitions=2)
    fill(node, name, ["k1:0", "k2:65", "k3:1"], "-K", ":", "-H", "trace=7", "--partition", "1")
    expect(work(node, name, "-n", "4", "--exec", "read code; exit $code"), [], "the output")
    await_letters(node, name, 2)
    lines = node.metrics.get("/metrics").body.decode().splitlines()
    for metric, labels, count in (
        ("delivered", "", 4),
        ("redelivered", "", 1),
        ("acknowledged", ',type="accept"', 1),
        ("acknowledged", ',type="release"', 2),
        ("acknowledged", ',type="reject"', 1),
    ):
        line = f'corelog_share_{metric}_records_total{{group="{name}"{labels}}} {count}'
        assert line in lines, line
    for flags, sent in (("--dry-run", 2), ("-n 1", 1), ("", 1), ("", None)):
        done = ask(node, "group", "redrive", name, *flags.split())
        expect(done["sent"].get(name), sent, f"the records sent by `{flags}`")
    await_letters(node, name, 0)
    again = work(node, name, "-n", "2", "-f", r"%p %k %v %h\n")
    expect(again, ["1 k2 65 trace=7", "1 k3 1 trace=7"], "the redriven records")
    expect(depth(node, name), 0, "the depth")


def test_a_copy_stands_in_for_a_deleted_original(site):
    node, name = site.plain, "queue-copied"
    shared = dead_letters(node, name)
    queue(node, name, *shared)
    node.cli("config", "set", "group", "queue-bare", "share.auto.offset.reset=earliest", *shared,
             "errors.deadletterqueue.copy.record.enable=false")
    node.cli("topic", "create", "queue-other", "--partitions", "1")
    fill(node, name, ["job"], "-Htrace=7", "-H__dlq.errors.offset=9")
    for group in (name, "queue-bare"):
        work(node, name, "-n", "1", "--exec", "exit 65", group=group)
    origin = {"group": name, "topic": "queue-other", "partition": 0, "offset": 0}
    fill(node, f"dlq.{name}", ["x"], *(f"-H__dlq.errors.{k}={v}" for k, v in origin.items()))
    await_letters(node, name, 2)
    await_letters(node, "queue-bare", 1)
    node.cli("topic", "delete-records", name, "--before", "end")
    for group, expected in (("queue-bare", [{}, 1, 0, 1]), (name, [{name: 1}, 0, 1, 0])):
        done = node.attempt("group", "redrive", group, "-o", "json")
        counts = fields(json.loads(done.stdout), "sent", "lost", "foreign")
        expect([*counts, done.returncode], expected, group)
    found = [node.cli("consume", it, "-f", r"%v %h\n") for it in (name, "queue-other")]
    expect(found, ["job trace=7\n", ""], "the topics")


def test_a_secured_cluster_sends_a_copy_only_if_it_is_trusted(site):
    node, name = site.secured, "queue-trust"
    queue(node, name, *dead_letters(node, name))
    fill(node, name, "ab")
    work(node, name, "-n", "2", "--exec", "exit 65")
    await_letters(node, name, 2)
    node.cli("topic", "delete-records", name, "--before", "end")
    refused = node.attempt("group", "redrive", name)
    assert refused.returncode == 1 and "nothing shows that a broker" in refused.stderr, refused
    expect(node.cli("consume", name), "", "the topic")
    node.cli("group", "redrive", name, "--letters", "0:0", "--trust")
    node.cli("config", "set", "group", name, "errors.deadletterqueue.copy.record.enable=true")
    node.cli("group", "redrive", name, "--letters", "0:1")
    expect(node.cli("consume", name).split(), ["a", "b"], "the trusted copies")


def test_a_redrive_needs_the_callers_rights(site):
    node, name = site.secured, "queue-rights"
    queue(node, name, *dead_letters(node, name))
    fill(node, name, ["job"])
    denied = node.attempt("consume", name, "--share-group", name, user="nobody")
    assert "`consume` needs READ on the topic" in denied.stderr, denied
    work(node, name, "-n", "1", "--exec", "exit 65")
    await_letters(node, name, 1)
    topics = ("--topic", name, "--topic", f"dlq.{name}")
    node.allow("carol", "--operation", "read", "--operation", "write", *topics)
    node.allow("carol", "--operation", "describe", "--group", name, "--prefixed")
    node.allow("erin", "--operation", "describe", *topics)
    node.allow("erin", "--operation", "describe", "--operation", "describe-configs",
               "--group", name, "--prefixed")
    unread = json.loads(node.attempt("group", "describe", name, "-o", "json", user="erin").stdout)
    expect(fields(unread["dead_letters"], "waiting", "unread"), [0, 1], "the count without READ")
    redrive = ("group", "redrive", name, "--from", f"dlq.{name}")
    assert "GROUP_AUTHORIZATION_FAILED" in node.attempt(*redrive, user="carol").stderr
    expect(depth(node, name), 0, "the depth after a redrive that could not commit")
    node.allow("carol", "--operation", "read", "--group", f"{name}.redrive")
    console = Console.of(node, "carol")
    expect([it["sent"] for it in console.values(*redrive)], [{name: 1}], "the console's redrive")
    refused = console.post("consume", name, "--share-group", name, "--exec", "true")
    expect(refused.status, 400, "the status of a worker in the console")


def streams_member(node, group, topic):
    """Joins a streams group with one stateful subtopology, and returns its heartbeat."""
    connection = Connection(("127.0.0.1", node.ports["client"]))
    tasks = {"ActiveTasks": [], "StandbyTasks": [], "WarmupTasks": []}
    own = {"GroupId": group, "MemberId": str(uuid.uuid4()), "MemberEpoch": 0}
    store = {"Name": f"{group}-store-changelog"}
    part = {"SubtopologyId": "0", "SourceTopics": [topic], "StateChangelogTopics": [store]}
    joining = tasks | {"RebalanceTimeoutMs": 60_000, "ProcessId": "process"}
    joining["Topology"] = {"Epoch": 0, "Subtopologies": [part]}

    def heartbeat(**more):
        sent = own | (joining if own["MemberEpoch"] == 0 else tasks) | more
        response = connection.send("StreamsGroupHeartbeat", 0, **sent)
        own["MemberEpoch"] = response["MemberEpoch"]
        tasks.update({key: response[key] for key in tasks if response[key] is not None})
        return response["ErrorCode"], [one["Partitions"] for one in tasks["ActiveTasks"]]

    return heartbeat


def test_a_streams_group_shows_tasks_and_their_lag(site):
    node, name = site.plain, "queue-streams"
    node.cli("topic", "create", name, "--partitions", "2")
    fill(node, name, "abc", "--partition", "1")
    node.cli("group", "reset", name, "--topic", name, "--to", "1")
    heartbeat = streams_member(node, name, name)
    eventually(heartbeat, (0, [[0, 1]]), "the active tasks")
    task = {"SubtopologyId": "0", "Partition": 1}
    heartbeat(TaskOffsets=[task | {"Offset": 4}], TaskEndOffsets=[task | {"Offset": 9}])
    group = describe(node, name)
    names = ("partition", "role", "topics", "lag", "changelog_lag")
    tasks = [[0, "active", [name], 0, None], [1, "active", [name], 2, 5]]
    expect([fields(row, *names) for row in group["tasks"]], tasks, "the tasks")
    expect(group["members"][0]["partitions"], {name: [0, 1]}, "the member's partitions")
    assert "0_1   active  2    5" in node.cli("group", "describe", name)
    [row] = ask(node, "group", "list", "--type", "streams", "--lag", "--topic", name)["groups"]
    expect(fields(row, "type", "members", "lag"), ["streams", 1, 2], "the list's row")
    heartbeat(MemberEpoch=-1)
    node.cli("group", "reset", name, "--topic", name, "--to", "end")
    expect([row["lag"] for row in describe(node, name)["partitions"]], [0, 0], "the lags")
    node.cli("group", "delete", name)


def test_a_large_streams_group_is_assigned_and_a_larger_one_refused(site):
    node, name = site.plain, "queue-streams-large"
    node.cli("topic", "create", name, "--partitions", "4")
    node.cli("group", "reset", name, "--topic", name, "--to", "0")
    connection = Connection(("127.0.0.1", node.ports["client"]))

    def join(subtopologies):
        parts = [{"SubtopologyId": str(at), "SourceTopics": [name]} for at in range(subtopologies)]
        response = connection.send(
            "StreamsGroupHeartbeat", 0, GroupId=name, MemberId="m", MemberEpoch=0, ProcessId="p",
            RebalanceTimeoutMs=60_000, Topology={"Epoch": 0, "Subtopologies": parts},
            ActiveTasks=[], StandbyTasks=[], WarmupTasks=[])
        tasks = sum(len(one["Partitions"]) for one in response["ActiveTasks"] or [])
        return response["ErrorCode"], tasks

    expect(join(2_501), (INVALID_REQUEST, 0), "the response above the limit")
    node.await_log('limit="streams-heartbeat"')
    eventually(lambda: join(1_250), (0, 5_000), "the active tasks")
    connection.send("StreamsGroupHeartbeat", 0, GroupId=name, MemberId="m", MemberEpoch=-1)
    node.cli("group", "delete", name)
