"""Share groups where only raw requests show the behaviour: handovers, the batches of dead letters,
and the rights to a leader's view of a queue."""

import concurrent.futures
import os
import struct
import time
import uuid

from tests.clients.differential import codec
from tests.clients.differential.connection import Connection
from tests.clients.python.protocol import Unsupported
from tests.clients.services.nodes import PASSWORDS
from tests.clients.services.test_queues import (
    ask,
    dead_letters,
    depth,
    describe,
    fill,
    queue,
    until,
    work,
    worker,
)
from tests.clients.suite.report import eventually, expect

TOPIC, SET = 2, 0
GROUP_AUTHORIZATION_FAILED = 30
GZIP, LOG_APPEND_TIME = 1, 8
# The tagged field of DescribeLogDirs that asks for queues: 10,005 as a varint.
QUEUES_TAG = b"\x95\x4e"
HOLDERS, HANDOVERS = 100, 4


def connect(node, user="admin"):
    connection = Connection(("127.0.0.1", node.ports["client"]))
    if node.is_secured:
        connection.send("SaslHandshake", 1, Mechanism="PLAIN")
        login = f"\0{user}\0{PASSWORDS[user]}".encode()
        expect(connection.send("SaslAuthenticate", 2, AuthBytes=login)["ErrorCode"], 0, "the login")
    return connection


def acquire(node, group, topic_id, count):
    """A new member's connection, and the delivery counts of its first records."""
    connection = connect(node)
    response = connection.send(
        "ShareFetch", 2, GroupId=group, MemberId=str(uuid.uuid4()), MaxWaitMs=200,
        MaxRecords=count, BatchSize=count, ShareAcquireMode=1,
        Topics=[{"TopicId": topic_id, "Partitions": [{}]}])
    ranges = [one for topic in response["Responses"] for row in topic["Partitions"]
              for one in row["AcquiredRecords"]]
    return connection, [one["DeliveryCount"] for one in ranges
                        for _ in range(one["FirstOffset"], one["LastOffset"] + 1)]


def test_sessions_that_end_in_a_handover_release_their_records(site):
    """No lock expires within the test, and each session's end counts as one delivery."""
    cores = sorted(os.sched_getaffinity(0))[:2]
    if len(cores) < 2:
        raise Unsupported("a pin needs two cores")
    node = site.node("shares-pinned", {
        "cores": ",".join(map(str, cores)), "group.share.max.record.lock.duration.ms": 3_600_000,
        "share.coordinator.state.topic.num.partitions": 1})
    name = queue(node, "jobs", "share.record.lock.duration.ms=3600000",
                 "share.delivery.count.limit=10")
    fill(node, name, range(HOLDERS + 1))
    work(node, name, "-n", "1")
    admin = connect(node)
    topic_id = admin.send("Metadata", 12, Topics=[{"Name": name}])["Topics"][0]["TopicId"]
    for turn in range(HANDOVERS):
        holders = []

        def hold_more(holders=holders):
            while len(holders) < HOLDERS:
                connection, counts = acquire(node, name, topic_id, 1)
                if not counts:
                    connection.disconnect()
                    break
                holders.append((connection, *counts))
            return len(holders)

        eventually(hold_more, HOLDERS, f"the available records after {turn} handovers")
        expect({count for _, count in holders}, {turn + 1}, "the delivery counts")
        pin = {"Name": "pinned.cores", "ConfigOperation": SET, "Value": str(cores[turn % 2])}
        resources = [{"ResourceType": TOPIC, "ResourceName": name, "Configs": [pin]}]
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            pinning = pool.submit(admin.send, "IncrementalAlterConfigs", 1, Resources=resources)
            # No shard answers for the log only for a moment, before the pin's response.
            for connection, _ in holders:
                time.sleep(0.00001)
                connection.disconnect()
        expect(pinning.result()["Responses"][0]["ErrorCode"], 0, "the pin's error")


def attributes(node, topic):
    """Those of each batch in partition 0."""
    response = connect(node).send("Fetch", 11, MaxWaitMs=0, Topics=[
        {"Topic": topic, "Partitions": [{"PartitionMaxBytes": 1 << 20}]}])
    data, found = response["Responses"][0]["Partitions"][0]["Records"], set()
    while data:
        length, flags = struct.unpack_from(">8xi9xh", data)
        data = data[12 + length:]
        found.add(flags)
    return found


def test_local_and_remote_dead_letters_follow_their_topic(site):
    """Each broker leads a partition of the queue, and one of them also the dead-letter topic."""
    nodes, name = site.cluster, "shares-letters"
    node = nodes[0]

    def leaders(topic):
        return [row["leader"] for row in ask(node, "topic", "describe", topic)["partitions"]]

    node.cli("topic", "create", name, "--partitions", "3")
    for partition in "012":
        fill(node, name, ["k:keyed"], "-K", ":", "--partition", partition)
        fill(node, name, ["bare"], "--partition", partition)
    expect(sorted(leaders(name)), [1, 2, 3], "the leaders of the queue")
    for number, (configs, values, flags) in enumerate((
        ("compression.type=gzip message.timestamp.type=LogAppendTime", ["bare", "keyed"],
         GZIP | LOG_APPEND_TIME),
        ("cleanup.policy=compact", ["keyed"], 0),
        ("confluent.value.schema.validation=true", ["null", "null"], 0),
    )):
        group = f"{name}-{number}"
        own, letters = dead_letters(node, group), f"dlq.{group}"
        node.cli("config", "set", "topic", letters, *configs.split())
        node.cli("config", "set", "group", group, "share.auto.offset.reset=earliest", *own,
                 "errors.deadletterqueue.copy.record.enable=true")
        for one in nodes:
            eventually(lambda one=one, group=group: has_configs(one, group), True, "the configs")
        work(node, name, "-n", "6", "--exec", "exit 65", group=group)
        eventually(lambda letters=letters: sorted(node.cli("consume", letters).split()),
                   sorted(values * 3), f"the letters under {configs}")
        # A compacted topic takes no letter without a key, so those jobs wait for another policy.
        eventually(lambda group=group: depth(node, group), 6 - 3 * len(values),
                   f"the waiting jobs under {configs}")
        node.cli("config", "set", "topic", letters, "cleanup.policy=delete")
        eventually(lambda group=group: depth(node, group), 0, f"the depth after {configs}")
        expect(len(node.cli("consume", letters).split()), 6, f"all letters after {configs}")
        leader = nodes[leaders(letters)[0] - 1]
        expect(attributes(leader, letters), {flags}, f"the attributes under {configs}")


def has_configs(node, group):
    resource = {"ResourceType": 32, "ResourceName": group,
                "ConfigurationKeys": ["errors.deadletterqueue.copy.record.enable"]}
    [result] = connect(node).send("DescribeConfigs", 4, Resources=[resource])["Results"]
    return [config["Value"] for config in result["Configs"]] == ["true"]


def leaders_view(node, user, name):
    """The bytes of the response to Corelog's own query for the queues of a group and topic."""
    text = bytes([len(name) + 1]) + name.encode()
    query = b"\1" + text + b"\2" + text + b"\0"
    frame = codec.request("DescribeLogDirs", 4, {"Topics": []})
    frame = frame[:-1] + b"\1" + QUEUES_TAG + bytes([len(query)]) + query
    with connect(node, user).socket as socket, socket.makefile("rb") as source:
        socket.sendall(struct.pack(">i", len(frame)) + frame)
        return source.read(int.from_bytes(source.read(4), "big"))


def test_a_queues_view_needs_rights_to_the_group_and_the_topic(site):
    node, gate = site.secured, site.directory / "shares-view"
    name = queue(node, "shares-view")
    fill(node, name, ["job"])
    for user, kinds in (("dave", ["topic"]), ("erin", ["group"]), ("frank", ["group", "topic"])):
        for kind in kinds:
            node.allow(user, "--operation", "describe", f"--{kind}", name)
    with worker(node, name, "-n", "1", "--exec", f"echo held; {until(gate)}") as process:
        expect(process.stdout.readline(), "held\n", "the delivery")
        [member] = describe(node, name)["members"]
        for user, code in (("nobody", GROUP_AUTHORIZATION_FAILED),
                           ("dave", GROUP_AUTHORIZATION_FAILED), ("erin", 0)):
            # The error code, no partition and no tagged field.
            expect(leaders_view(node, user, name)[-4:], struct.pack(">hbb", code, 1, 0), user)
            done = node.attempt("group", "describe", name, user=user)
            assert member["id"] not in done.stdout, done
            assert not code or done.returncode == 1 and "DESCRIBE" in done.stderr, done
        assert member["id"].encode() in leaders_view(node, "frank", name)
        [row] = ask(node, "group", "describe", name, user="frank")["partitions"]
        expect(row["oldest"]["holder"], member["id"], "the holder")
        gate.touch()
