"""A connection that acts for a caller never gets its node's identity back."""

import contextlib
import socket
import struct

from tests.clients.differential import codec
from tests.clients.differential.batches import batch
from tests.clients.services.nodes import PASSWORDS
from tests.clients.suite.report import eventually, expect

NODE_ID, PRINCIPAL, ADDRESS = 32_031, 32_032, 32_033
IS_ACTING, REFUSES = (codec.varint(tag) + b"\1\1" for tag in (32_032, 32_033))
DENIED = 29
PARTITIONS = 6
# Only ever text in a request and in an ACL.
CALLERS_ADDRESS, OTHER_ADDRESS = "127.0.0.7", "127.0.0.8"


class Link:
    """A connection to a listener of a node."""

    def __init__(self, node, listener, user):
        self.socket = socket.create_connection(("127.0.0.1", node.ports[listener]), timeout=60)
        self.source = self.socket.makefile("rb")
        if user:
            self.log_in(user)

    def close(self):
        self.source.close()
        self.socket.close()

    def exchange(self, frame):
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        size = self.source.read(4)
        if not size:
            raise ConnectionResetError("the broker has closed the connection")
        return self.source.read(int.from_bytes(size, "big"))

    def call(self, api, version, **fields):
        return codec.answer(api, version, self.exchange(codec.request(api, version, fields)))

    def log_in(self, user):
        expect(self.call("SaslHandshake", 1, Mechanism="PLAIN")["ErrorCode"], 0, "the handshake")
        token = f"\0{user}\0{PASSWORDS[user]}".encode()
        expect(self.call("SaslAuthenticate", 1, AuthBytes=token)["ErrorCode"], 0, "the login")

    def act(self, principal, address=CALLERS_ADDRESS, node_id=1):
        """Whether the broker agrees. Without a principal it asks for the node's services."""
        tags = {NODE_ID: struct.pack(">i", node_id)}
        for tag, text in ((PRINCIPAL, principal), (ADDRESS, address)) if principal else ():
            tags[tag] = codec.varint(len(text) + 1) + text.encode()
        software = {"ClientSoftwareName": "test", "ClientSoftwareVersion": "1"}
        frame = codec.request("ApiVersions", 3, software)[:-1] + codec.varint(len(tags))
        for tag, value in tags.items():
            frame += codec.varint(tag) + codec.varint(len(value)) + value
        response = self.exchange(frame)
        assert response.endswith((IS_ACTING, REFUSES)), response
        return response.endswith(IS_ACTING)

    def produce(self, topic, index=0):
        data = [{"Name": topic, "PartitionData": [{"Index": index, "Records": batch()}]}]
        response = self.call("Produce", 8, Acks=1, TimeoutMs=30_000, TopicData=data)
        return response["Responses"][0]["PartitionResponses"][0]["ErrorCode"]


def test_the_identity_is_fixed(site):
    settings = {
        # Not three: a node has every third partition, and those would share one shard.
        "shards.per.core": 4,
        "listener.name.internal.connections.max.reauth.ms": 600_000,
        "node.principals": "1-3=User:node",
        "max.connections.per.ip.overrides": "127.0.0.9:0",
    }
    nodes = site.new_cluster("acting", settings)
    for topic in ("open", "closed"):
        shape = ("--partitions", str(3 * PARTITIONS), "--replication-factor", "1")
        nodes[0].cli("topic", "create", topic, *shape, "--config", "write.caching=true")
    nodes[0].allow("bob", "--operation", "write", "--topic", "open", "--host", CALLERS_ADDRESS)
    with contextlib.ExitStack() as stack:

        def link(user="node", listener="internal"):
            return stack.enter_context(contextlib.closing(Link(nodes[1], listener, user)))

        refusals(nodes[1], link)
        led = {topic: led_partitions(link(), topic) for topic in ("open", "closed")}
        renewals_and_grants(nodes[1], link, led)
        handoffs(nodes[1], link, led)
        quotas(nodes[1], link, led)


def test_the_services_can_forward_only_the_creation_of_topics(site):
    with contextlib.closing(Link(site.cluster[0], "internal", "node")) as link:
        assert link.act(None)
        response = link.call("ListPartitionReassignments", 0, TimeoutMs=30_000, Topics=None)
        expect(response["ErrorCode"], 31, "CLUSTER_AUTHORIZATION_FAILED")


def led_partitions(link, topic):
    def led():
        return [index for index in range(3 * PARTITIONS) if link.produce(topic, index) == 0]

    eventually(lambda: len(led()), PARTITIONS, f"the node's partitions of {topic}")
    return led()


def refusals(node, link):
    for what, connection, arguments in (
        ("no login", link(user=None), ["User:admin"]),
        ("no ClusterAction", link("bob"), ["User:admin"]),
        ("no ClusterAction, as the services", link("bob"), [None]),
        ("no node of node.principals", link("admin"), ["User:bob"]),
        ("another node's id", link(), ["User:bob", CALLERS_ADDRESS, 4]),
        ("a listener for clients", link(listener="client"), ["User:bob"]),
        ("a malformed principal", link(), ["bob"]),
        ("a malformed address", link(), ["User:bob", "here"]),
    ):
        expect(connection.act(*arguments), False, what)
    node.await_log("audit: denied", '"User:bob"', "api=ApiVersions", "ClusterAction")


def bobs(link, led):
    """A connection for bob, which has used the rights of the node before."""
    connection = link()
    for topic, partitions in led.items():
        expect(connection.produce(topic, partitions[0]), 0, "the node's own right")
    assert connection.act("User:bob")
    return connection


def expect_bobs_rights(connection, led, when):
    codes = [connection.produce(topic, partitions[0]) for topic, partitions in led.items()]
    expect(codes, [0, DENIED], f"the caller's rights {when}")


def renewals_and_grants(node, link, led):
    connection = bobs(link, led)
    eventually(lambda: connection.produce("open", led["open"][0]), 0, "the ACL")
    expect_bobs_rights(connection, led, "after grants to the node")
    node.await_log("audit: denied", '"User:bob"', f"host={CALLERS_ADDRESS}", '"closed"')
    connection.log_in("node")
    expect_bobs_rights(connection, led, "after a re-authentication")
    expect([connection.act("User:node"), connection.act(None)], [False] * 2, "a second identity")
    expect_bobs_rights(connection, led, "after a second identity")
    elsewhere = link()
    assert elsewhere.act("User:bob", OTHER_ADDRESS)
    expect(elsewhere.produce("open", led["open"][0]), DENIED, "a caller at another address")
    # A caller with the node's name has not logged in as the node.
    namesake = link()
    assert namesake.act("User:node")
    partitions = [{"Partition": led["open"][0], "PartitionMaxBytes": 1}]
    topics = [{"Topic": "open", "Partitions": partitions}]
    fetched = namesake.call("Fetch", 11, ReplicaId=1, Topics=topics)
    expect(fetched["Responses"][0]["Partitions"][0]["ErrorCode"], DENIED, "a follower's fetch")


def handoffs(node, link, led):
    """A connection follows its traffic to another shard. Without followers no other one moves."""
    connection, before = bobs(link, led), node.metric("corelog_connection_handoffs_total")
    for index in led["open"]:
        expect({connection.produce("open", index) for _ in range(200)}, {0}, "the caller's records")
        expect_bobs_rights(connection, led, "after traffic to one partition")
        if node.metric("corelog_connection_handoffs_total") > before:
            break
    else:
        raise AssertionError("the connection has stayed on its shard")
    expect(connection.act("User:node"), False, "a second identity on another shard")


def quotas(node, link, led):
    connection = bobs(link, led)
    node.cli("quota", "set", "--user", "bob", "producer_byte_rate=100")
    data = [{"Name": "open", "PartitionData": [{"Index": led["open"][0], "Records": batch()}]}]

    def is_throttled():
        response = connection.call("Produce", 8, Acks=1, TimeoutMs=30_000, TopicData=data)
        return response["ThrottleTimeMs"] > 0

    eventually(is_throttled, True, "the caller's quota")
    # One connection of a loopback address is always allowed.
    assert link().act("User:bob", "127.0.0.9")
    with contextlib.suppress(ConnectionError):
        surplus = link()
        surplus.act("User:bob", "127.0.0.9")
        raise AssertionError(f"beyond max.connections.per.ip: {surplus.produce('open')}")
