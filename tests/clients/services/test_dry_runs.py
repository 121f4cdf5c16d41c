"""A read-only console trusts `--dry-run`, so no command with that flag may change anything."""

import json
import pathlib
import re

from confluent_kafka.admin import AdminClient, NewTopic

from tests.clients.services.console_support import Console
from tests.clients.services.test_connect import changes, worker
from tests.clients.services.test_queues import ask, fill
from tests.clients.services.test_redrive import new_queue, reject
from tests.clients.suite.report import eventually, expect

ALLOWLIST = pathlib.Path(__file__).parents[3] / "server/cli/src/embedded/allowed.rs"
# Each runs with --dry-run and then without, which prepares for those below.
CASES = (
    "acl remove --principal=alice --topic=t --yes",
    "config set topic t retention.ms=86400000",
    "config set topic t --unset=retention.ms",
    "config set group queue share.auto.offset.reset=latest",
    "topic alter t --config=retention.ms=86400000",
    "quota set --user=alice producer_byte_rate=1000000",
    "quota remove --user=alice producer_byte_rate",
    "connect create --cluster=main --file=- new",
    "connect alter --cluster=main --file=- c",
    "group reset readers --topic=t --to=latest",
    "group redrive queue",
    "queue create jobs",
    "group reset queue --topic=queue --to=earliest",
    "topic delete-records t --partition=0 --before=1",
    "topic delete doomed",
    "apply -",
    "cluster drain 2",
    "cluster undrain 2",
    "cluster drain 2",
    "config set broker all --unset=drained.nodes",
    "cluster elect",
    "cluster balance --throttle=100MiB",
)
# A copier writes checkpoints by itself, so these are judged by the metadata alone.
MIRROR_CASES = (
    "mirror pause m",
    "mirror resume m",
    "mirror promote m --topics=promoted",
    "mirror failover m",
)
# These need a backup, and are judged by the topics and groups that exist.
RESTORE_CASES = ("topic restore t --as=again", "group restore readers")
BACKUPS = {"remote.log.storage.system.enable": "true", "remote.log.backup.interval.ms": 200}
CONNECTOR = json.dumps({"connector.class": "Sink", "table": "other"})
DECLARED = '[[topic]]\nname = "declared"\n'
ACCEPTING = {"POST /connectors": (201, {}), "PATCH /connectors/c/config": (200, {})}
# Such a cluster writes nothing by itself.
QUIET = {
    "metadata.max.idle.interval.ms": 0,
    "auto.leader.rebalance.enable": "false",
    "broker.session.timeout.ms": 60_000,
    "controller.quorum.fetch.timeout.ms": 10_000,
    "share.coordinator.state.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
}


def test_each_dry_run_of_the_allowlist_has_a_case(site):
    """The binary is asked, since a row may take its flags from a constant."""
    table = ALLOWLIST.read_text().split("const ALLOWED")[1]
    rows = re.findall(r'\(\s*"([a-z -]+)",\s*[A-Z]', table)
    assert len(rows) > 50, rows

    def has_flag(command):
        args = [*command.split(), "--dry-run", "--unknown"]
        return "'--dry-run'" not in Console.of(site.plain).post(*args).error(400)

    tested = {
        " ".join(line.split()[:2]).removesuffix(" -")
        for line in CASES + MIRROR_CASES + RESTORE_CASES
    }
    expect(set(filter(has_flag, rows)) ^ tested, set(), "the commands without a case, or a flag")


def state(console, connect):
    """Every change appends to the metadata or to a topic, trims a topic, or goes to a worker."""
    status = next(one["value"] for one in console.lines("cluster", "status") if "value" in one)
    topics = console.values("topic", "list", "--details")[0]["topics"]
    records = {topic["name"]: topic["records"] for topic in topics}
    assert {"__consumer_offsets", "__share_group_state"} < set(records), records
    return records | {"metadata": status["quorum"]["high_watermark"], "connect": changes(connect)}


def settled(console, connect):
    seen = [state(console, connect)]

    def is_settled():
        seen.append(state(console, connect))
        return seen[-1] == seen[-2] and None not in seen[-1].values()

    eventually(is_settled, True, "a quiet cluster")
    return seen[-1]


def prepare(node):
    admin = AdminClient(node.kafka_config())
    admin.create_topics([NewTopic("t", 3, replica_assignment=[[2, 1]] * 3)])["t"].result()
    node.allow("alice", "--operation", "read", "--topic", "t")
    fill(node, new_queue(node, "queue"), ["job"])
    reject(node, "queue", 1)
    fill(node, "t", ["a", "b"], "--partition=0")
    node.cli("topic", "create", "doomed")


def compare(console, cases, observe):
    before = observe()
    for line in cases:
        for flags, is_change in ((["--dry-run"], False), ([], True)):
            text = DECLARED if line.startswith("apply") else CONNECTOR
            lines = console.lines(*line.split(), *flags, input=text)
            assert lines[-1] in ({"exit": 0}, {"exit": 10}), (line, flags, lines)
            expect("job" in lines[0], is_change, f"whether `{line}` with {flags} is a job")
            after = observe()
            assert (after != before) == is_change, (line, flags, before, after)
            before = after


def test_only_the_command_without_the_flag_changes_something(site):
    with worker(ACCEPTING) as connect:
        workers = {"console.connect.clusters": f"main={connect.url}"}
        nodes = site.new_cluster("dry-runs", QUIET | workers)
        prepare(nodes[0])
        console = Console.of(nodes[0])
        compare(console, CASES, lambda: settled(console, connect))
        source = site.node("dry-runs-source")
        for topic in ("promoted", "lost"):
            source.cli("topic", "create", topic)
        nodes[0].cli("mirror", "create", "m", f"--from={source.bootstrap}")
        compare(console, MIRROR_CASES, lambda: settled(console, connect)["metadata"])


def test_only_a_restore_without_the_flag_brings_something_back(site):
    node = site.node("dry-restores", BACKUPS)
    node.cli("topic", "create", "t")
    fill(node, "t", ["a", "b"])
    node.cli("group", "reset", "readers", "--topic=t", "--to=latest")
    node.cli("group", "delete", "readers")
    for line in RESTORE_CASES:
        eventually(lambda line=line: node.attempt(*line.split(), "--dry-run").returncode, 0, line)

    def names():
        return [[row["name"] for row in ask(node, kind, "list")[f"{kind}s"]]
                for kind in ("topic", "group")]

    compare(Console.of(node), RESTORE_CASES, names)
