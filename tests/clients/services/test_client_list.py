"""`corelog client list`, with real clients."""

import contextlib
import json
import struct
import subprocess

import confluent_kafka
from confluent_kafka import Consumer, Producer

from tests.clients.differential import codec
from tests.clients.services.rest_support import Proxy
from tests.clients.services.test_acting import Link
from tests.clients.suite.report import eventually, expect

WAIT_S = 90
RECORDS = 3000
HOSTILE = "\x1b[2J<b>\nforged\u202e"


def listing(node, *flags, user="admin"):
    return json.loads(node.cli("client", "list", *flags, "-o", "json", user=user))


def by_id(node, *flags, user="admin"):
    return {one["client_id"]: one for one in listing(node, *flags, user=user)["clients"]}


def roles(node, topic, user="admin"):
    def role(client):
        (used,) = client["topics"]
        return [name for name in ("write", "read") if used[f"last_{name}_ms"]]

    return {name: role(one) for name, one in by_id(node, "--topic", topic, user=user).items()}


def habits(node, *flags):
    return {name: [it["name"] for it in one["habits"]] for name, one in by_id(node, *flags).items()}


def send(node, name, topic, count, settings=None, user="admin", size=10):
    own = {"client.id": name, "log_level": 0} | (settings or {})
    producer = Producer(node.kafka_config(user) | own)
    for _ in range(count):
        producer.produce(topic, b"x" * size)
    expect(producer.flush(WAIT_S), 0, "unsent records")
    return producer


@contextlib.contextmanager
def consuming(node, name, topic, settings=None):
    own = {"client.id": name, "group.id": f"{name}-group", "auto.offset.reset": "earliest"}
    with contextlib.closing(Consumer(node.kafka_config() | own | (settings or {}))) as consumer:
        consumer.subscribe([topic])
        yield consumer


class NamedLink(Link):
    """Its requests have the client id `name`."""

    name = "test"

    def exchange(self, frame):
        name = self.name.encode()
        return super().exchange(frame[:8] + struct.pack(">h", len(name)) + name + frame[14:])


def test_habits(site):
    node = site.node("habits", {"shards.per.core": 3})
    node.cli("topic", "create", "orders", "--partitions", "3", "--config", "write.caching=true")
    for _ in range(20):
        command = ["kcat", "-P", "-b", node.bootstrap, "-t", "orders", "-X", "client.id=hammer"]
        subprocess.run(command, input=b"one\n", check=True, timeout=WAIT_S)
    # Without acks its pace does not depend on the machine's load.
    tiny = send(node, "tiny", "orders", 1000, {"batch.num.messages": 1, "linger.ms": 0, "acks": 0})
    good = send(node, "good", "orders", RECORDS)
    with consuming(node, "eager", "orders", {"enable.auto.commit": False}) as consumer:
        for _ in range(150):
            consumer.commit(consumer.poll(WAIT_S), asynchronous=False)
    with consuming(node, "bulk", "orders", {"enable.auto.commit": False}) as consumer:
        for _ in range(150):
            expect(len(consumer.consume(10, WAIT_S)), 10, "records of a poll")
            consumer.commit(asynchronous=False)
    harmful = {"hammer": ["reconnects"], "tiny": ["tiny-batches"], "eager": ["commit-per-record"]}
    eventually(lambda: habits(node, "--habits"), harmful, "the habits")
    expect(habits(node, "--topic", "orders"), harmful | {"good": [], "bulk": []}, "all verdicts")
    clients = by_id(node)
    expect(set(list(clients)[:3]), set(harmful), "the first rows")
    expect(clients["hammer"]["open_connections"], 0, "connections of an ended program")
    expect(clients["bulk"]["groups"], ["bulk-group"], "the groups")
    one = clients["good"]
    expect((one["principal"], one["address"]), ("User:ANONYMOUS", "127.0.0.1"), "the client")
    assert one["library"].startswith("confluent-kafka"), one
    assert confluent_kafka.libversion()[0] in one["version"], one
    assert one["open_connections"] > 0 and one["batch_bytes"] > 1000, one
    expect(list(by_id(node, "--group", "eager-group")), ["eager"], "the members of a group")
    expect(by_id(node, "--group", "eager-group", "--client-id", "good"), {}, "no such member")
    for address, wanted in (("127.0.0.1", ["good"]), ("127.0.0.9", [])):
        expect(list(by_id(node, "--client-id", "good", "--address", address)), wanted, address)
    text = node.cli("client", "list")
    for words in ("hammer of User:ANONYMOUS at 127.0.0.1", "linger.ms", "commits for each record"):
        assert words in text, text
    del good, tiny
    for flags, code, words in (
        (["--topic", "none"], 1, "there is no topic `none`"),
        (["--group", "eagre-group"], 1, "there is no group `eagre-group`"),
        (["--address", "here"], 2, "--address"),
        (["--rows", "0"], 2, "--rows"),
    ):
        done = node.attempt("client", "list", *flags)
        assert done.returncode == code and words in done.stderr, done


def test_handoffs_floods_and_hostile_names(site):
    node = site.node("flood", {"shards.per.core": 2})
    node.cli("topic", "create", "orders", "--partitions", "2", "--config", "write.caching=true")
    with contextlib.closing(NamedLink(node, "client", None)) as link:
        link.name = "moves"

        def has_moved():
            for index in 0, 1:
                expect({link.produce("orders", index) for _ in range(300)}, {0}, "results")
            return node.metric("corelog_connection_handoffs_total") > 0

        eventually(has_moved, True, "a handoff", WAIT_S)
        (moves,) = listing(node, "--client-id", "moves")["clients"]
        expect((moves["open_connections"], moves["library"]), (1, None), "the moved connection")
        assert moves["records_in_per_second"] > moves["requests_per_second"] > 0, moves
        for link.name in (*map(str, range(4500)), HOSTILE, "", "w" * 30_000):
            link.call("Metadata", 1, Topics=[])
    report = listing(node, "--rows", "9000")
    names = [one["client_id"] for one in report["clients"]]
    assert {"moves", HOSTILE, ""} < set(names), names[:9]
    assert len(names) < 2010 and 255 < max(map(len, names)) < 300, len(names)
    assert report["brokers"][0]["forgotten_clients"] > 2400, report["brokers"]
    text = node.cli("client", "list", "--rows", "9000")
    assert "had no room for" in text and text.isascii() and "\x1b" not in text, text[-500:]
    assert "forged" in text and "\nforged" not in text
    assert "more; --rows shows them" in node.cli("client", "list")
    # The order is by present load, and the flood may have outlasted the earlier one.
    with contextlib.closing(NamedLink(node, "client", None)) as link:
        link.name = "moves"

        def first():
            expect({link.produce("orders", 0) for _ in range(600)}, {0}, "results")
            return listing(node)["clients"][0]["client_id"]

        eventually(first, "moves", "the busiest client", WAIT_S)


def test_a_cluster_with_rights(site):
    node, _, last = site.cluster
    for topic in "open", "secret":
        node.cli("topic", "create", topic, "--partitions", "3")
    node.allow("alice", "--operation", "write", "--topic", "open")
    node.allow("bob", "--operation", "describe", "--cluster", "--topic", "open")
    node.cli("quota", "set", "--client-id", "writer", "producer_byte_rate=7000")
    for one in site.cluster:
        eventually(lambda one=one: "writer" in one.cli("quota", "list"), True, "the quota")
    spread = {"sticky.partitioning.linger.ms": 0}
    send(node, "writer", "open", 300, spread, user="alice", size=1000)
    send(node, "denied", "secret", 1, user="alice")
    send(node, "spy", "secret", 1)
    proxy = Proxy(node)
    proxy.produce("open", [{"value": 1}], "json").ok()
    with consuming(node, "reader", "open") as consumer:
        expect(len(consumer.consume(301, WAIT_S)), 301, "the records")
        wanted = {"writer": ["write"], "corelog-rest": ["write"], "reader": ["read"]}
        expect(roles(node, "open"), wanted, "writers and readers")
        expect(roles(node, "open", user="bob"), wanted, "the same for bob")
    clients = by_id(node)
    expect(clients["writer"]["brokers"], [1, 2, 3], "the brokers of a producer")
    expect(clients["corelog-rest"]["kind"], "service", "the REST proxy")
    expect(clients["denied"]["last_error"]["name"], "TOPIC_AUTHORIZATION_FAILED", "the denial")
    assert clients["writer"]["throttled_ms"] > 0 == clients["reader"]["throttled_ms"], clients
    expect(set(by_id(node, "--principal", "alice")), {"writer", "denied"}, "alice's clients")
    expect({one["principal"] for one in clients.values()}, {"User:admin", "User:alice", "User:bob"},
           "principals, without those of nodes and of connections before their login")
    assert any("-fetcher-" in name for name in by_id(node, "--nodes"))
    hidden(node)
    last.kill()
    report = listing(node)
    assert "broker 3 is left out" in report["gaps"][0] and report["clients"], report


def hidden(node):
    """What bob and nobody may not learn."""
    shown = node.cli("client", "list", "--nodes", "-o", "json", user="bob")
    assert "spy" in shown and "secret" not in shown and "reader-group" not in shown, shown
    expect(by_id(node, "--group", "reader-group", user="bob"), {}, "clients of a hidden group")
    with contextlib.closing(Link(node, "client", "bob")) as link:
        secret, missing, visible = (ask(link, topic) for topic in ("secret", "absent", "open"))
    assert secret == missing and b"writer" in visible, (secret, missing)
    done = node.attempt("client", "list", user="nobody")
    assert done.returncode == 1 and "needs DESCRIBE on the cluster" in done.stderr, done


def ask(link, topic):
    """The response to a query for a topic's clients, without the command's check of the topic."""
    name = codec.varint(len(topic) + 1) + topic.encode()
    query = struct.pack(">?i?3x", True, 100, True) + name + b"\0"
    frame = codec.request("DescribeLogDirs", 2, {"Topics": []})[:-1] + b"\1"
    return link.exchange(frame + codec.varint(10_152) + codec.varint(len(query)) + query)
