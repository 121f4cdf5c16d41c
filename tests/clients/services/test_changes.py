"""`corelog cluster changes`: each kind of change, rights, secrets, failures and the retention."""

import contextlib
import json

import pytest
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, TopicPartition, admin

from tests.clients.differential.connection import Connection
from tests.clients.services.console_support import Console
from tests.clients.services.nodes import PASSWORDS, Site
from tests.clients.services.test_queues import ask, fill
from tests.clients.services.test_registry import record, register
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import Tools

HOUR, HIDDEN = "3600000", "[hidden]"
KEY_PASSWORD = "listener.name.tls.ssl.keystore.password"
HOSTILE = "<b>\x1b[31m\n2027 User:forged \u202e'\""


@pytest.fixture(scope="module")
def shared(binary, tmp_path_factory):
    with contextlib.closing(Site(binary, tmp_path_factory.mktemp("changes"))) as site:
        yield site


def changes(node, *flags, user="admin"):
    """Oldest first."""
    return ask(node, "cluster", "changes", "--limit=5000", *flags, user=user)["changes"][::-1]


def values(change):
    return {one["name"]: (one["old"], one["new"]) for one in change["fields"]}


def history(node, *flags, user="admin"):
    return [(one["kind"], one["action"], values(one)) for one in changes(node, *flags, user=user)]


def run(node, *lines, user="admin"):
    for line in lines:
        node.cli(*line.split(), user=user)


def done(futures):
    for future in futures.values():
        future.result()


def set_offset(client, group, topic, offset):
    wanted = ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, offset)])
    done(client.alter_consumer_group_offsets([wanted]))


def moves(node, group):
    found = changes(node, f"--resource={group}", "--kind=offsets")
    return [pair for one in found for pair in values(one).values()]


def test_a_topics_life_without_an_authorizer(shared):
    node = shared.plain
    run(node, "topic create life --partitions=1 --config=retention.ms=1h",
        "topic alter life --config=retention.ms=2h", "topic alter life --unset=retention.ms",
        "topic alter life --config=segment.ms=1h --dry-run", "topic grow life --partitions=2")
    fill(node, "life", "abcd", "--partition=0")
    run(node, "group reset g --topic=life --partition=0 --to=3",
        "group reset g --topic=life --partition=0 --to=1", "group delete g --yes",
        "group reset s --type=share --topic=life --partition=0 --to=2",
        "group reset s --type=share --topic=life --partition=0 --to=4",
        "topic delete-records life --partition=0 --before=2 --yes")
    connection = Connection(("127.0.0.1", node.ports["client"]))
    connection.send("DeleteShareGroupOffsets", 0, GroupId="s", Topics=[dict(TopicName="life")])
    run(node, "topic delete life --yes")
    shape = {"partitions": (None, "1"), "replication.factor": (None, "1")}
    expect(history(node, "--topic=life"), [
        ("topic", "created", shape | {"retention.ms": (None, HOUR)}),
        ("topic-config", "altered", {"retention.ms": (HOUR, "7200000")}),
        ("topic-config", "altered", {"retention.ms": ("7200000", None)}),
        ("topic", "altered", {"partitions": ("1", "2")}),
        ("offsets", "altered", {"life-0": (None, "3")}),
        ("offsets", "altered", {"life-0": ("3", "1")}),
        ("group", "deleted", {"life-0": ("1", None)}),
        ("offsets", "altered", {"life-0": (None, "2")}),
        ("offsets", "altered", {"life-0": ("2", "4")}),
        ("records", "deleted", {"start of partition 0": ("0", "2")}),
        ("offsets", "deleted", {"life-0": ("4", None)}),
        ("topic", "deleted", {"partitions": ("2", None), "replication.factor": ("1", None)}),
    ], "the topic's changes")
    first = changes(node, "--topic=life")[0]
    who = [first[name] for name in ("principal", "host", "client_id", "api")]
    expect(who, ["User:ANONYMOUS", "127.0.0.1", "corelog-cli", "CreateTopics"], "the author")
    text = node.cli("cluster", "changes", "--resource=life", "--kind=topic-config")
    assert "\n    retention.ms: 7200000 -> (none)\n" in text, text


def test_filters_and_pages(shared):
    node = shared.plain
    run(node, *(f"quota set --user=paged producer_byte_rate={rate}" for rate in (1000, 2000, 3000)))
    own = "--resource=user=paged"
    first, second, third = changes(node, own)
    expect(values(second), {"producer_byte_rate": ("1000", "2000")}, "the quota")
    for flags, wanted in (
        ([f"--since=@{second['time_ms']}"], [second, third]),
        ([f"--until=@{second['time_ms']}"], [first]),
        ([f"--before={third['id']}", "--since=1h", "--principal=ANONYMOUS"], [first, second]),
        (["--kind=quota,acl"], [first, second, third]),
        (["--kind=acl"], []),
        (["--principal=alice"], []),
    ):
        expect(changes(node, own, *flags), wanted, flags)
    for limit, has_more in ((2, True), (3, False)):
        page = ask(node, "cluster", "changes", own, f"--limit={limit}")
        expect((len(page["changes"]), page["has_more"]), (limit, has_more), "a page")
    assert f"--before {third['id']}" in node.cli("cluster", "changes", own, "--limit=1")
    for flags in ("--kind=x", "--since=soon", "--limit=0", "--since=1h --until=2h"):
        expect(node.attempt("cluster", "changes", *flags.split()).returncode, 2, flags)


def test_a_stock_admin_client(shared):
    node = shared.plain
    client = admin.AdminClient(node.kafka_config())
    done(client.create_topics([admin.NewTopic("stock", 1)]))
    fill(node, "stock", "abcd")
    entry = admin.ConfigEntry("segment.ms", HOUR, incremental_operation=admin.AlterConfigOpType.SET)
    resource = admin.ConfigResource("topic", "stock", incremental_configs=[entry])
    done(client.incremental_alter_configs([resource]))
    for offset in (2, 4, 4, 0, 3):
        set_offset(client, "stock", "stock", offset)
    for _ in range(2):
        done(client.delete_records([TopicPartition("stock", 0, 1)]))
    topics = [dict(Name="stock", Partitions=[dict(PartitionIndex=0)])]
    connection = Connection(("127.0.0.1", node.ports["client"]))
    connection.send("OffsetDelete", 0, GroupId="stock", Topics=topics)
    expect([fields for *_, fields in history(node, "--topic=stock")[1:]], [
        {"segment.ms": (None, HOUR)},
        *({"stock-0": pair} for pair in ((None, "2"), ("2", "4"), ("4", "0"), ("0", "3"))),
        {"start of partition 0": ("0", "1")},
        {"stock-0": ("3", None)},
    ], "the values")


def test_the_resets_of_admins_are_listed(shared):
    node, count = shared.plain, 12
    run(node, "topic create admins --partitions=1")
    fill(node, "admins", range(count))
    client, console = admin.AdminClient(node.kafka_config()), Console.of(node)
    named = admin.AdminClient(node.kafka_config() | {"client.id": "adminclient-1"})
    for offset in range(count):
        set_offset(client, "by-librdkafka", "admins", offset)
        console.values("group", "reset", "--topic=admins", f"--to={offset}", "by-console")
        set_offset(named, "by-java-id", "admins", offset)
    for group, listed in (("by-librdkafka", 10), ("by-console", count), ("by-java-id", count)):
        expect([new for _, new in moves(node, group)], [*map(str, range(listed))], group)


def test_what_clients_do_all_day_does_not_flood(shared):
    node, count = shared.plain, 40
    run(node, "topic create day --partitions=1", "topic create app-x-repartition --partitions=1")
    for topic in ("day", "app-x-repartition"):
        fill(node, topic, range(count))

    def consumer(group):
        settings = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        return contextlib.closing(Consumer(node.kafka_config() | settings))

    with consumer("assigned") as reader, consumer("bare") as bare:
        reader.assign([TopicPartition("day", 0)])
        for offset in range(count):
            reader.commit(reader.poll(60), asynchronous=False)
            bare.commit(offsets=[TopicPartition("day", 0, offset)], asynchronous=False)
        expect(moves(node, "assigned"), [], "the commits behind records that were read")
        first = [(None, "0"), *((str(offset), str(offset + 1)) for offset in range(9))]
        expect(moves(node, "bare"), first, "those without epochs")
        reader.commit(offsets=[TopicPartition("day", 0, 5)], asynchronous=False)
    client = admin.AdminClient(node.kafka_config())
    set_offset(client, "assigned", "day", 30)
    expect(moves(node, "assigned"), [(str(count), "5"), ("5", "30")], "a rewind and a skip")

    for offset in range(count):
        partitions = [dict(PartitionIndex=0, CommittedOffset=offset, CommittedLeaderEpoch=-1)]
        connection = Connection(("127.0.0.1", node.ports["client"]))
        connection.send("OffsetCommit", 8, GroupId="fickle", GenerationIdOrMemberEpoch=-1,
                        Topics=[dict(Name="day", Partitions=partitions)])
        connection.disconnect()
    expect(len(moves(node, "fickle")), 10, "the commits of a client that reconnects for each")

    streams = admin.AdminClient(node.kafka_config() | {"client.id": "app-1-admin"})
    for offset in range(1, 6):
        done(streams.delete_records([TopicPartition("app-x-repartition", 0, offset)]))
    done(client.delete_records([TopicPartition("app-x-repartition", 0, 9)]))
    expect(history(node, "--topic=app-x-repartition", "--kind=records"),
           [("records", "deleted", {"start of partition 0": ("5", "9")})], "the deletions")


def test_hostile_names_stay_text(shared):
    node = shared.plain
    run(node, "topic create odd --partitions=1")
    client = admin.AdminClient(node.kafka_config() | {"client.id": HOSTILE})
    set_offset(client, HOSTILE, "odd", 0)
    node.cli("quota", "set", f"--client-id={HOSTILE}", "producer_byte_rate=1GiB")
    [change] = changes(node, f"--resource={HOSTILE}")
    expect((change["resource"], change["client_id"]), (HOSTILE, HOSTILE), "the names in JSON")
    for format in ("text", "json"):
        text = node.cli("cluster", "changes", "--limit=2", "-o", format)
        assert "User:forged" in text and not {"\x1b", "\u202e"} & set(text), text
        assert "\n2027 User:forged" not in text, text


def test_schemas_are_changed_by_their_http_caller(shared):
    node = shared.secured
    node.allow("carol", "--topic=sch", "--operation=all")
    web = node.web("registry", "carol")
    one, two = (register(web, "sch-value", record(*it))["id"] for it in (["a:int"], ["a:long"]))
    register(web, "sch-value", record("a:long"))
    web.put("/config/sch-value", {"compatibility": "NONE"}).ok()
    rules = {"properties": {"password": "pepper"}}
    web.put("/config/sch-value", {"compatibility": "FULL", "defaultMetadata": rules}).ok()
    web.put("/mode/sch-value", {"mode": "READONLY"}).ok()
    for path in ("/mode/sch-value", "/subjects/sch-value/versions/1", "/subjects/sch-value"):
        web.delete(path).ok()
    one, two = str(one), str(two)
    eventually(lambda: [it[1:] for it in history(node, "--topic=sch", "--principal=carol")], [
        ("created", {"version": (None, "1"), "schema id": (None, one)}),
        ("altered", {"version": ("1", "2"), "schema id": (one, two)}),
        ("altered", {"compatibilityLevel": (None, "NONE")}),
        ("altered", {"compatibilityLevel": ("NONE", "FULL"), "defaultMetadata": (None, HIDDEN)}),
        ("altered", {"mode": (None, "READONLY")}),
        ("altered", {"mode": ("READONLY", None)}),
        ("deleted", {"schema id of version 1": (one, None)}),
        ("deleted", {"schema id of version 2": (two, None)}),
    ], "the subject's changes")
    node.await_log("audit: changed", "User:carol", "compatibilityLevel", "NONE", "FULL")


def test_a_user_sees_what_it_could_describe(shared):
    node = shared.secured
    run(node, *(f"topic create {name} --partitions=1 --config=segment.ms=1h" for name in "pq"),
        "topic alter p --config=segment.ms=2h", "quota set --user=x producer_byte_rate=1GiB",
        *(f"group reset team --topic={name} --to=earliest" for name in "pq"))
    Console.of(node).values("group", "delete", "--yes", "team")
    node.allow("alice", "--topic=p", "--group=team", "--operation=describe")
    node.allow("bob", "--topic=p", "--operation=describe", "--operation=describe-configs")
    node.allow("dave", "--cluster", "--operation=describe")

    def seen(user):
        return [(it["kind"], it["resource"], *values(it)) for it in changes(node, user=user)]

    created = ("topic", "p", "partitions", "replication.factor")
    expect(seen("alice"), [created, ("offsets", "team", "p-0"), ("group", "team", "p-0")], "alice")
    expect(seen("bob"), [(*created, "segment.ms"), ("topic-config", "p", "segment.ms")], "bob")
    expect({kind for kind, *_ in seen("dave")} - {"user"}, {"acl"}, "what dave sees")
    expect(seen("nobody"), [], "what nobody sees")
    expect(changes(node, "--topic=q", user="alice"), [], "a search for a hidden topic")
    expect({it["principal"] for it in changes(node, "--resource=team")}, {"User:admin"}, "authors")
    node.await_log("audit: changed", "User:admin", "set offsets of group team for p", "p-0")


def test_acls_and_the_configs_of_groups_and_brokers(shared):
    node, timeout = shared.secured, "consumer.session.timeout.ms"
    run(node, f"config set group tuned {timeout}=50000", f"config set group tuned {timeout}=55000",
        "config set broker all log.retention.ms=1h",
        "config set broker all --unset=log.retention.ms")
    expect(history(node, "--kind=broker-config"),
           [("broker-config", "altered", {"log.retention.ms": pair})
            for pair in ((None, HOUR), (HOUR, None))], "the brokers' default")
    own = ("--resource=tuned", "--kind=group-config")
    node.allow("erin", "--group=tuned", "--operation=describe")
    expect(changes(node, *own, user="erin"), [], "the configs, with only Describe")
    node.allow("erin", "--group=tuned", "--operation=describe-configs")
    expect([values(one) for one in changes(node, *own, user="erin")],
           [{timeout: (None, "50000")}, {timeout: ("50000", "55000")}], "the group's configs")
    run(node, "acl remove --principal=erin --yes")
    found = changes(node, "--resource=tuned", "--kind=acl")
    expect([(one["action"], values(one)["principal"]) for one in found],
           2 * [("created", (None, "User:erin"))] + 2 * [("deleted", ("User:erin", None))], "ACLs")


def test_secrets_never_appear(shared):
    source, pki = shared.secured, shared.pki
    node = shared.node("secrets", lambda node: {
        "console.connect.clusters": f"main=http://u:pepper@127.0.0.1:{node.ports['internal']}",
        "listeners": f"CLIENT://{node.bootstrap},TLS://127.0.0.1:{node.ports['controller']}",
        "listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,TLS:SSL",
        "ssl.keystore.type": "PKCS12",
        "ssl.keystore.location": pki.keystore,
        "ssl.keystore.password": pki.password,
    }, is_secured=True)
    for password in ("pepper-1", "pepper-2"):
        node.cli("user", "add", "salty", "--password-file=-", input=password)
    node.cli("config", "set", "broker", "1", f"{KEY_PASSWORD}={pki.password}")
    node.cli("config", "set", "broker", "1", f"--unset={KEY_PASSWORD}")
    run(source, "topic create copied --partitions=1")
    node.cli("mirror", "create", "m", f"--from={source.bootstrap}", "--topics=copied",
             f"--from-config={source.command()[-1]}")
    config = json.dumps({"connector.class": "X", "database.password": "pepper"})
    Console.of(node).failure("connect", "create", "--cluster=main", "--file=-", "x", input=config)
    run(node, "user remove salty --yes")
    eventually(lambda: len(changes(node, "--kind=connect")), 1, "the connector's change")
    found = [values(one) for one in changes(node)]
    for name, *pair in (
        ("password", HIDDEN, HIDDEN),
        (KEY_PASSWORD, None, HIDDEN),
        (KEY_PASSWORD, HIDDEN, None),
        ("mirror.m.credentials", None, HIDDEN),
    ):
        assert any(one.get(name) == tuple(pair) for one in found), (name, found)
    shown = json.dumps(changes(node)) + node.cli("cluster", "changes") + node.logged()
    node.kill()
    for secret in ("pepper", PASSWORDS["admin"], pki.password):
        assert secret not in shown, shown


@pytest.mark.matrix
def test_kafkas_tools_reset_offsets_and_create_a_token(site):
    node = site.node("tools", {"delegation.token.secret.key": "pepper"}, is_secured=True)
    run(node, "topic create t --partitions=1")
    fill(node, "t", "abc")
    login = ("--command-config", node.command()[-1])
    with contextlib.closing(Tools(node.bootstrap, site.directory, None)) as tools:
        for target in ("--to-latest", "--to-earliest", "--shift-by=2"):
            tools.run("org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", *login,
                      "--group=g", "--topic=t", "--reset-offsets", target, "--execute")
        printed = tools.run("org.apache.kafka.tools.DelegationTokenCommand", *login, "--create",
                            "--max-life-time-period=-1")
    expect(moves(node, "g"), [(None, "3"), ("3", "0"), ("0", "2")], "the resets")
    [token] = changes(node, "--kind=token")
    [hmac] = [it.split()[1] for it in printed.splitlines() if it.startswith(token["resource"])]
    shown = json.dumps(changes(node)) + node.logged()
    assert len(hmac) > 40 and hmac not in shown and "pepper" not in shown, (hmac, shown)
    expect(changes(node, "--kind=token", user="alice"), [], "the tokens without a right")
    node.allow("alice", f"--delegation-token={token['resource']}", "--operation=describe")
    expect(changes(node, "--kind=token", user="alice"), [token], "those with Describe")


def test_a_move_between_directories(site):
    paths = [str(site.directory / name) for name in ("one", "two")]
    node = site.node("disks", {"log.dirs": ",".join(paths)})
    run(node, "topic create t --partitions=1")
    for path in paths + paths[:1]:
        run(node, f"topic move t --partition=0 --broker=1 --to={path}")
    expect(history(node, "--kind=directory")[-1][2],
           {"partition 0 on broker 1": (paths[1], paths[0])}, "the directories")


def test_the_list_survives_a_kill_until_its_retention(site):
    node = site.plain
    run(node, "topic create t --partitions=1", "group reset g --topic=t --to=earliest")
    before = changes(node)
    expect([one["kind"] for one in before], ["topic", "offsets"], "a new node's changes")
    node.kill()
    node.start()
    expect(changes(node), before, "the list after a kill")
    run(node, "config set broker all changes.retention.ms=1s")
    eventually(lambda: changes(node), [], "the list after its retention")


def test_the_list_survives_the_active_controller(site):
    nodes = site.new_cluster("three", is_secured=False)
    first = nodes[0]
    run(first, "topic create t --partitions=1 --replication-factor=2",
        "topic alter t --replication-factor=3", "group reset g --topic=t --to=earliest")
    register(nodes[1].registry, "t-value", record("a:int"))

    def kinds(node):
        return {one["kind"] for one in changes(node, "--topic=t")}

    eventually(lambda: kinds(nodes[2]), {"topic", "reassignment", "offsets", "schema"}, "the kinds")
    before = changes(first, "--topic=t")
    [moved] = changes(first, "--topic=t", "--kind=reassignment")
    expect([len(it.split(",")) for it in values(moved)["partition 0"]], [2, 3], "the replicas")
    status = json.loads(first.attempt("cluster", "status", "-o", "json").stdout)
    leader = nodes.pop(status["quorum"]["leader"] - 1)
    leader.kill()
    page = ask(nodes[0], "cluster", "changes", "--topic=t")
    expect((page["changes"][::-1], [*page["silent_brokers"]]), (before, [str(leader.id)]), "kept")
    alter = ("topic", "alter", "t", "--config=segment.ms=1h")
    eventually(lambda: nodes[0].attempt(*alter).returncode, 0, "a change under a new controller")
    eventually(lambda: history(nodes[1], "--topic=t")[len(before):],
               [("topic-config", "altered", {"segment.ms": (None, HOUR)})], "the later change")
