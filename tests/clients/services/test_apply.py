"""`corelog export` and `corelog apply`, on Corelog and on Apache Kafka."""

import json
import signal
import subprocess
import time
import tomllib

import pytest
from confluent_kafka.admin import AdminClient

from tests.clients.services.nodes import AUTHORIZER
from tests.clients.services.test_questions import on_terminal
from tests.clients.services.test_queues import ask, fill
from tests.clients.suite.report import expect
from tests.clients.suite.tools import TOOL_S
from tests.cluster import single

DRIFT, REFUSED = 10, 2
MATCHES = "the cluster matches the file\n"
ALL = "--kind=brokers,topics,groups,quotas,acls"
# Most values are not as a broker reports them.
TOPICS = """
[[topic]]
name = "shop.orders"
partitions = 2
[topic.configs]
retention.ms = "3d"
cleanup.policy = ["compact", " delete"]
"min.cleanable.dirty.ratio" = ".250"
preallocate = "FALSE"

[[topic]]
name = "shop.old"
"""
REST = """
[brokers.configs]
log.segment.bytes = "512MiB"

[[group]]
name = "shop.workers"
configs.consumer.session.timeout.ms = "50s"

[[quota]]
user = "shop.app"
default_client_id = true
producer_byte_rate = "1MiB"
request_percentage = 12.5

[[quota]]
ip = "0:0:0:0:0:0:0:1"
connection_creation_rate = 100
"""
ACLS = """
[[acl]]
principal = "shop.app"
topic = "shop."
prefixed = true
operations = ["read", "write"]
host = "::1"
"""
WRONG = """[[topic]]
name = "fine"
[[topic]]
name = "shop.orders"
partitions = 1
replication_factor = 2
[topic.configs]
retention.mss = 5
segment.bytes = "lots"
[[topic]]
name = "wide"
replication_factor = 9
[[topic]]
name = unquoted
[[quota]]
user = "u"
colour = "red"
[[topic]]
name = "fine"
"""


class Kafka:
    """Runs commands against Apache Kafka, as a `Node` does."""

    def __init__(self, binary, address):
        self.binary, self.address = binary, address

    def attempt(self, *words, user=None, **streams):
        line = [self.binary, *words, f"--bootstrap={self.address}"]
        return subprocess.run(line, capture_output=True, text=True, timeout=TOOL_S, **streams)


def run(node, *words, code=0, **options):
    done = node.attempt(*words, **options)
    expect(done.returncode, code, f"the exit code of {words}: {done.stdout}{done.stderr}")
    return done


def apply(node, text, *flags, **options):
    return run(node, "apply", "-", *flags, input=text, **options)


def topics(node):
    listed = json.loads(run(node, "topic", "list", "-ojson").stdout)["topics"]
    return [topic["name"] for topic in listed if not topic["internal"]]


def round_trip(node, text):
    """Creates, alters and prunes every kind. Each second run must find nothing to do."""
    before = run(node, "export").stdout
    assert "+ topic `shop.orders`" in apply(node, text, "--dry-run", code=DRIFT).stdout
    expect(run(node, "export").stdout, before, "the export after a dry run")
    assert not apply(node, text).stderr
    expect(json.loads(apply(node, text, "-ojson").stdout)["changes"], [], "a second run")
    exported = run(node, "export").stdout
    found = tomllib.loads(exported)
    expect(found["topic"][1], {
        "name": "shop.orders", "partitions": 2, "replication_factor": 1, "configs": {
            "cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": 0.25,
            "preallocate": False, "retention.ms": "3d"}}, "the exported topic")
    expect(found["group"][0]["configs"], {"consumer.session.timeout.ms": "50s"}, "the group")
    expect(found["brokers"]["configs"]["log.segment.bytes"], "512MiB", "the brokers' default")
    expect((len(found["quota"]), len(found.get("acl", ()))), (2, text.count("[[acl]]")), "entries")
    expect(apply(node, exported, "--prune", ALL, "--dry-run").stdout, MATCHES, "the export's drift")

    refusal = json.loads(apply(node, WRONG, "-ojson", code=REFUSED).stdout)["problems"]
    expect([one["line"] for one in refusal], [5, 6, 8, 9, 10, 14, 17, 18], f"lines of {refusal}")
    expect(run(node, "export").stdout, exported, "the export after a refusal")

    smaller = '[[topic]]\nname = "shop.orders"\npartitions = 3\nconfigs.retention.ms = "4d"\n# end'
    assert "~ retention.ms = 3d -> 4d" in apply(node, smaller).stdout
    expect(topics(node), ["shop.old", "shop.orders"], "the topics without --prune")
    prune = ("--prune", "--prefix=shop.")
    assert "--allow-empty" in apply(node, smaller, *prune, code=REFUSED).stderr
    assert not apply(node, smaller, *prune, "--allow-empty").stderr
    expect(apply(node, smaller, *prune).stdout, MATCHES, "the second run")
    found = tomllib.loads(run(node, "export").stdout)
    expect(found["topic"], [{"name": "shop.orders", "partitions": 3, "replication_factor": 1,
                             "configs": {"retention.ms": "4d"}}], "the pruned topics")
    expect((set(found), len(found["quota"])), ({"brokers", "topic", "quota"}, 1), "what is left")

    create = ("topic", "create", "--partitions=5", "-ojson")
    run(node, *create, "shop.orders", code=1)
    for name, expected in (("shop.orders", (True, 3)), ("fresh", (False, 5))):
        made = json.loads(run(node, *create, name, "--if-not-exists").stdout)
        expect((made["existed"], made["partitions"]), expected, f"--if-not-exists for {name}")
    again = (*create, "fresh", "--if-not-exists")
    assert "neither applied nor compared" in run(node, *again, "--config=retention.mss=5").stderr
    assert not run(node, *again).stderr


def test_round_trip(site):
    round_trip(site.secured, TOPICS + REST + ACLS)


@pytest.mark.soak
@pytest.mark.parametrize("acls", ["", ACLS], ids=["plain", "authorizer"])
def test_apache_kafka(binary, tmp_path, acls):
    settings = {"authorizer.class.name": AUTHORIZER, "super.users": "User:ANONYMOUS"}
    with single.apache(tmp_path, settings if acls else {}) as broker:
        node = Kafka(binary, broker.address)
        if not acls:
            assert "no authorizer" in apply(node, ACLS, code=REFUSED).stderr
        round_trip(node, TOPICS + REST + acls)


def test_json_and_files_as_people_save_them(site, tmp_path):
    node, file = site.plain, tmp_path / "cluster.toml"
    topic = '[[topic]]\nname = "t"\npartitions = 2\nconfigs.retention.ms = "3d"\n'
    quota = '[[quota]]\nuser = "jörg"\nproducer_byte_rate = "1MiB"\n# end\n'
    text = topic + quota
    file.write_bytes(text.encode())
    planned = json.loads(run(node, "apply", file, "--dry-run", "-ojson", code=DRIFT).stdout)
    changes = {one["kind"]: one for one in planned["changes"]}
    expect({kind: (one["action"], one["line"]) for kind, one in changes.items()},
           {"topics": ("create", 1), "quotas": ("create", 5)}, "the planned changes")
    expect({one["name"]: (one["old"], one["new"]) for one in changes["topics"]["values"]},
           {"partitions": (None, "2"), "retention.ms": (None, "3d")}, "the topic's values")
    expect(ask(node, "apply", file)["changes"], planned["changes"], "the changes that were made")
    expect(ask(node, "apply", file)["changes"], [], "those of a second run")
    exported = ask(node, "export")
    found = tomllib.loads(exported["text"])
    expect([exported["topics"], exported["quotas"]], [found["topic"], found["quota"]], "the JSON")
    expect([one["user"] for one in exported["quotas"]], ["jörg"], "the users")

    # With --prune, an entry that is lost or misread is a difference.
    check = ("apply", file, "--prune", "--kind=topics,quotas", "--dry-run")
    windows = text.replace("\n", "\r\n")
    for name, content in {
        "CRLF with a byte order mark": windows.encode("utf-8-sig"),
        "CR": text.replace("\n", "\r").encode(),
        "mixed line ends": text.replace("\n", "\r\n", 2).encode(),
        "UTF-16 of PowerShell": windows.encode("utf-16"),
        "big-endian UTF-16": f"\ufeff{text}".encode("utf-16-be"),
        "UTF-16 without a mark": text.encode("utf-16-le"),
        "two files with a mark each": topic.encode("utf-8-sig") + quota.encode("utf-8-sig"),
        "no last line end": text.rstrip().encode(),
        "blanks and empty lines": f"\n{text}".replace("\n", " \t\n\n\t").encode(),
        "single quotes, no spaces": text.replace('"', "'").replace(" = ", "=").encode(),
    }.items():
        file.write_bytes(content)
        done = node.attempt(*check)
        expect((done.returncode, done.stdout), (0, MATCHES), f"{name}: {done.stderr}")
    file.write_bytes(text.encode("cp1252"))
    refusal = run(node, *check, code=REFUSED).stderr
    assert "UTF-8" in refusal and "line 6" in refusal, refusal


def test_guards_of_pruning(site, tmp_path):
    node, file = site.plain, tmp_path / "cluster.toml"
    assert "standard input:14: ACLs cannot" in apply(node, TOPICS + ACLS, code=REFUSED).stderr
    # As PowerShell saves it.
    file.write_text((TOPICS + ACLS).replace("\n", " \r\n"), "utf-16")
    run(node, "apply", file, "--skip=acls")
    node.cli("topic", "create", "safe", "--config=deletion.protection=true")
    node.cli("topic", "create", "_schemas", "--config=cleanup.policy=compact")
    fill(node, "shop.old", ["a", "b"])
    for flags in (["--prune"], ["--kind=topics"], ["--prune", "--prefix="]):
        apply(node, TOPICS + "# end", *flags, code=REFUSED)
    assert "repeat --prefix" in run(node, "export", "--prefix=shop.,hr.", code=REFUSED).stderr
    kept = apply(node, TOPICS + "# end", "--prune", "--kind=topics", "--dry-run").stdout
    assert kept.endswith("nothing to change; kept despite the file: topic `safe`\n"), kept
    exported, narrow = (node.cli("export", *flags) for flags in ([], ["--prefix=shop.ord"]))
    for text, words in (
            ("", "is empty"), ("# end", "no entry"), (narrow, "outside the file's own scope"),
            (exported[:exported.rindex("[[topic]]")], "cut short")):
        assert words in apply(node, text, "--prune", "--kind=topics", code=REFUSED).stderr

    file.write_text('[[topic]]\nname = "shop.old"\nconfigs.retention.bytes = 0\n')
    code, screen = on_terminal(node, f"apply {file}", "no")
    assert code == 1 and "`shop.old` will lose" in screen, screen
    file.write_text(TOPICS[:TOPICS.rindex("[[topic]]")] + "# end\n")
    line = f"apply {file} --prune --kind=topics"
    code, screen = on_terminal(node, line, "no")
    assert code == 1 and "This deletes `shop.old` with all 2 records" in screen, screen
    expect(topics(node), ["_schemas", "safe", "shop.old", "shop.orders"], "the topics after no")
    expect(on_terminal(node, line, "delete")[0], 0, "the exit code after the confirmation")
    expect(topics(node), ["_schemas", "safe", "shop.orders"], "the topics")
    assert "protected" in on_terminal(node, line)[1]


def test_a_retention_and_its_default_change_in_separate_runs(site):
    node, prune = site.node("retention"), ("--prune", "--kind=brokers,topics")
    entry = '[[topic]]\nname = "t"\n[topic.configs]\n'
    apply(node, entry + 'retention.ms = "30d"\n')
    fill(node, "t", ["a", "b"])
    final = '[brokers.configs]\nlog.retention.ms = "1d"\n' + entry
    before = node.cli("export")
    for flags in ([], ["--dry-run"]):
        assert "could lose" in apply(node, final + "# end", *prune, *flags, code=REFUSED).stderr
    expect(node.cli("export"), before, "the export after the refusal")

    # As the refusal advises. The loss shows in the first of the three runs.
    stated = final + ('cleanup.policy = "delete"\nretention.ms = "1d"\nretention.bytes = -1\n'
                      'min.compaction.lag.ms = 0\ndelete.retention.ms = "1d"\n# end')
    planned = apply(node, stated, "--skip=brokers", "--dry-run", "-ojson", code=DRIFT).stdout
    expect(len(json.loads(planned)["losses"]), 1, f"the losses of {planned}")
    apply(node, stated, *prune, "--skip=brokers")
    apply(node, stated, *prune)
    apply(node, final + "# end", *prune)
    expect(apply(node, final + "# end", *prune, "--dry-run").stdout, MATCHES, "the last state")


def acl(principal, operations, resource):
    return f'[[acl]]\nprincipal = "{principal}"\noperations = {operations}\n{resource}\n'


def test_rights(site):
    node = site.secured
    alice, bob = (acl(user, ["all"], "cluster = true") + acl(user, ["all"], 'topic = "*"')
                  for user in ("alice", "bob"))
    carol = acl("carol", ["describe"], 'topic = "shop.orders"')
    apply(node, TOPICS + alice + carol)
    whole = node.cli("export")
    expect(node.cli("export", user="alice"), whole, "the export with all rights")

    partial = run(node, "export", user="carol", code=DRIFT).stdout
    assert "shop.old" not in partial and len(tomllib.loads(partial)["incomplete"]) == 6, partial
    assert "incomplete export" in apply(node, partial, "--prune", ALL, code=REFUSED).stderr
    denial = apply(node, '[[topic]]\nname = "mine"\n', user="carol", code=REFUSED).stderr
    assert "standard input:1:" in denial and "AUTHORIZATION" in denial, denial
    node.allow("alice", "--deny", "--operation=describe", "--topic=shop.old")
    hidden = run(node, "export", "--kind=topics", user="alice", code=DRIFT).stdout
    assert "topics may be missing" in hidden, hidden
    run(node, "export", "--kind=topics", "--prefix=shop.ord", user="alice")

    # Alice hands the cluster over, in more requests than one.
    many = "".join(acl("alice", ["read"], f'group = "g{number}"') for number in range(450))
    apply(node, many, user="alice")
    handover = TOPICS[:TOPICS.rindex("[[topic]]")] + '[[topic]]\nname = "new"\n' + bob + "# end"
    apply(node, handover, "--prune", "--kind=topics,acls", user="alice")
    expect({one["principal"] for one in ask(node, "acl", "list")["acls"]}, {"User:bob"}, "users")
    expect(topics(node), ["new", "shop.old", "shop.orders"], "the topics, with the hidden one")


def test_no_run_stops_halfway_for_lack_of_a_right(site):
    node = site.node("halfway", is_secured=True)
    own = acl("alice", ["alter", "create"], "cluster = true")
    own += acl("alice", ["describe", "describe-configs", "alter-configs"], 'topic = "*"')
    apply(node, TOPICS + own)
    other = '[[topic]]\nname = "shop.new"\n# end'
    denial = apply(node, other, "--prune", "--kind=topics", user="alice", code=REFUSED).stderr
    assert "without the right DELETE" in denial, denial
    expect(topics(node), ["shop.old", "shop.orders"], "the topics after the refusal")

    frozen = acl("alice", ["alter-configs"], 'topic = "shop.orders"\ndeny = true')
    frozen += TOPICS.replace('"3d"', '"4d"')
    apply(node, frozen, user="alice")
    expect(apply(node, frozen, "--dry-run").stdout, MATCHES, "a file that denies its own changes")

    node.allow("alice", "--deny", "--operation=describe", "--topic=shop.old")
    before = node.cli("export")
    taken = '[[topic]]\nname = "shop.old"\n' + acl("bob", ["read"], 'topic = "shop.old"')
    denial = apply(node, taken, user="alice", code=REFUSED).stderr
    assert "it exists, but you may not describe it" in denial, denial
    expect(node.cli("export"), before, "the export after a file with somebody else's topic")


def test_a_killed_run_and_a_lagging_broker(site, tmp_path):
    nodes, file = site.cluster, tmp_path / "cluster.toml"
    names = [f"t{number:03}" for number in range(5)]
    quotas = "".join(f'[[quota]]\nuser = "u{at}"\nproducer_byte_rate = 9\n' for at in range(450))
    entries = "".join(f'[[topic]]\nname = "{name}"\nconfigs.segment.ms = 1\n' for name in names)
    file.write_text(entries + quotas)
    admin = AdminClient(nodes[0].kafka_config())
    with subprocess.Popen(nodes[0].command("apply", file), stdout=subprocess.DEVNULL) as process:
        # It runs in short slices, so that the kill comes soon after its first change.
        while process.poll() is None and not admin.list_topics(timeout=TOOL_S).topics:
            process.send_signal(signal.SIGCONT)
            time.sleep(0.03)
            process.send_signal(signal.SIGSTOP)
        process.kill()
    run(nodes[0], "apply", file)
    for node in nodes:
        expect(run(node, "apply", file, "--dry-run").stdout, MATCHES, f"drift at {node.name}")
    expect(topics(nodes[2]), names, "the topics")

    leader = json.loads(nodes[0].attempt("cluster", "status", "-ojson").stdout)["quorum"]["leader"]
    slow, other = (node for node in nodes if node.id != leader)
    text = '[[quota]]\nuser = "app"\nproducer_byte_rate = 7\n'
    slow.broker.send(signal.SIGSTOP)
    try:
        assert f"broker {slow.id} did not answer" in apply(other, text).stderr
    finally:
        slow.broker.send(signal.SIGCONT)
    expect(apply(slow, text).stdout, MATCHES, "a run at the broker that has missed the change")
