"""Mirrors between single nodes: bad input, faults of the source, and the copier's process."""

import functools
import json
import os
import pathlib
import resource
import shutil
import signal
import socket
import struct

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from tests.clients.security.secured import PLAIN, SCRAM, jaas, write_properties
from tests.clients.services.faulty_link import CORRUPT, OVERSIZED, FaultyLink
from tests.clients.services.nodes import PASSWORDS, SERVICES
from tests.clients.services.relay import frame
from tests.clients.suite.report import eventually, expect, side_by_side
from tests.cluster.ports import free_port

NO_SERVICES = dict.fromkeys(SERVICES.values(), "off")
UNHEALTHY = 10
LARGE = {"message.max.bytes": 20_000_000}
DESCRIBE_LOG_DIRS, MIRRORS_TAG = 35, 10_006


def produce(node, topic, *values, **settings):
    errors, producer = [], Producer(node.kafka_config() | LARGE | settings)
    producer.list_topics(topic, timeout=60)
    for value in values:
        producer.produce(topic, value, partition=0, on_delivery=lambda it, _: errors.append(it))
        producer.flush(60)
    expect(errors, [None] * len(values), f"deliveries to {topic}")


def values(node, topic):
    """All values of a topic that must start at offset 0, and have no gap."""
    settings = {"group.id": "reader", "enable.partition.eof": True, "enable.auto.commit": False}
    consumer, found = Consumer(node.kafka_config() | settings | {"fetch.wait.max.ms": 10}), []
    consumer.list_topics(topic, timeout=60)
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    while not (record := consumer.poll(60)).error():
        expect(record.offset(), len(found), f"an offset of {topic}")
        found.append(record.value())
    consumer.close()
    expect(record.error().code(), KafkaError._PARTITION_EOF, f"the end of {topic}")
    return found


def status(node):
    return json.loads(node.attempt("mirror", "status", "m", "-o", "json").stdout)["mirrors"][0]


def partition(node, topic):
    topics = (one for one in status(node)["topics"] if one["topic"] == topic)
    return next((first for one in topics for first in one["partitions"]), {})


def await_copy(node, topic, *wanted):
    eventually(lambda: partition(node, topic).get("end"), len(wanted), f"the end of {topic}")
    expect(values(node, topic), list(wanted), f"the copy of {topic}")


def await_fault(node, topic, kind):
    def stop():
        found = partition(node, topic)
        return found["state"], found["problem"] and found["problem"]["kind"]

    eventually(stop, ("stopped", kind), f"the problem of {topic}")
    expect_health(node, UNHEALTHY, f"{topic}-0", partition(node, topic)["problem"]["remedy"])


def expect_health(node, code, *parts):
    done = node.attempt("cluster", "status")
    text = " ".join(done.stdout.split())
    assert done.returncode == code and all(part and part in text for part in parts), (parts, text)


def partitions_in(node, state):
    return node.metric(f'corelog_mirror_partitions{{mirror="m",state="{state}')


class Pair:
    """A mirror through a faulty link. Each topic has the record `first`."""

    def __init__(self, site, name, topics, settings=None):
        self.link, settings = FaultyLink(), NO_SERVICES | (settings or {})
        self.address = f"127.0.0.1:{self.link.port}"

        def listeners(node):
            own, far = f"CLIENT://{node.bootstrap}", f"127.0.0.1:{node.ports['internal']}"
            return settings | LARGE | {
                "listeners": f"{own},FAR://{far}",
                "advertised.listeners": f"{own},FAR://{self.address}",
                "listener.security.protocol.map": "CLIENT:PLAINTEXT,FAR:PLAINTEXT",
            }

        self.source = site.node(f"{name}-source", listeners)
        self.copy = site.node(f"{name}-copy", settings)
        self.link.start(self.source.ports["internal"])
        for topic in topics:
            self.source.cli("topic", "create", topic, "--partitions", "1")
            produce(self.source, topic, b"first")
        self.copy.cli("mirror", "create", "m", "--from", self.address)
        for topic in topics:
            await_copy(self.copy, topic, b"first")

    def __enter__(self):
        return self.source, self.link, self.copy

    def __exit__(self, *_):
        self.copy.kill()
        self.source.kill()


def secured_source(site):
    """Its listener FAR has SASL_SSL. `alice` may read, and each other user lacks one right."""

    def settings(node):
        users = {f"user_{user}": password for user, password in PASSWORDS.items()}
        return NO_SERVICES | {
            "listeners": f"CLIENT://{node.bootstrap},FAR://127.0.0.1:{node.ports['internal']}",
            "listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,FAR:SASL_SSL",
            "listener.name.far.plain.sasl.jaas.config": jaas(PLAIN, **users),
            "listener.name.far.scram-sha-512.sasl.jaas.config": jaas(SCRAM),
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": site.pki.server,
        }

    source = site.node("locked-source", settings, is_secured=True)
    source.cli("topic", "create", "t", "--partitions", "1")
    source.cli("user", "add", "alice",
               env=os.environ | {"CORELOG_NEW_PASSWORD": PASSWORDS["alice"]})
    for operation, resources, lacking in (
        ("read", ("--topic", "t"), "bob"),
        ("describe-configs", ("--topic", "t"), "carol"),
        ("describe", ("--cluster",), "dave"),
        ("describe", ("--group", "*", "--topic", "t"), None),
    ):
        others = (f"--principal={one}" for one in ("bob", "carol", "dave") if one != lacking)
        source.allow("alice", *others, "--operation", operation, *resources)
    return source


def login(site, user, password=None, mechanism="PLAIN"):
    module = PLAIN if mechanism == "PLAIN" else SCRAM
    return {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": mechanism,
        "sasl.jaas.config": jaas(module, username=user, password=password or PASSWORDS[user]),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": site.pki.ca,
    }


def logins_and_rights(site):
    source, file, printed = secured_source(site), site.directory / "source.properties", []
    copy = site.node("locked-copy", NO_SERVICES | {"log.level": "trace"}, is_secured=True)
    far, alice = f"127.0.0.1:{source.ports['internal']}", login(site, "alice")

    def run(*words, user="admin"):
        done = copy.attempt(*words, user=user)
        printed.append(done.stdout + done.stderr)
        return done.returncode

    def create(address, settings, user="admin"):
        flags = ("--from", address, "--from-config", write_properties(file, settings))
        return run("mirror", "create", "m", *flags, user=user)

    without_tls = {name: value for name, value in alice.items() if name.startswith("sasl")}
    without_tls["security.protocol"] = "SASL_PLAINTEXT"
    foreign = site.directory / "foreign-ca.crt"
    for address, settings, cause in (
        (f"127.0.0.1:{free_port()}", alice, "nothing answers"),
        (f"127.0.0.1:{source.ports['http']}", without_tls, "does not speak"),
        (copy.bootstrap, without_tls, "own id"),
        (far, without_tls, "expects TLS"),
        (source.bootstrap, alice, "has no TLS"),
        (source.bootstrap, {"security.protocol": "PLAINTEXT"}, "SASL login"),
        (far, alice | {"ssl.truststore.location": foreign}, "certificate"),
        (far, login(site, "alice", PASSWORDS["erin"]), "password"),
        (far, login(site, "bob"), "lacks Read"),
        (far, login(site, "carol"), "lacks DescribeConfigs"),
        (far, login(site, "dave"), "lacks Describe on the cluster"),
    ):
        assert create(address, settings) == 1 and cause in printed[-1], (cause, printed[-1])
    copy.allow("erin", "--cluster", "--operation", "describe,describe-configs,alter-configs")
    copy.allow("frank", "--cluster", "--operation", "describe,describe-configs,alter")
    for user, right in (("erin", "Alter"), ("frank", "AlterConfigs")):
        expect(create(far, alice, user), 1, f"a creation without {right}")
        copy.await_log("audit: denied", user, "api=DescribeLogDirs", f"operation={right} ")
    assert "mirror." not in copy.cli("config", "get", "broker", "all")
    sent = []
    for mechanism in ("PLAIN", "SCRAM-SHA-512"):
        assert create(far, login(site, "alice", mechanism=mechanism)) == 0, printed[-1]
        file.unlink()
        sent.append(mechanism.encode())
        produce(source, "t", sent[-1])
        await_copy(copy, "t", *sent)
    copy.await_log("audit: changed", "User:admin", f"check mirror m against {far}")
    expect([run("mirror", "status", user=user) for user in ("erin", "nobody")], [0, 1], "status")
    for words in ("config get broker all", "config get broker 1 --all", "config get topic t",
                  "cluster status", "mirror status -o json"):
        assert run(*words.split()) == 0, printed[-1]
    copy.broker.stop()
    source.kill()
    assert 'audit: denied principal="User:alice"' not in source.logged(), "more than read rights"
    for text in (*printed, copy.logged()):
        expect([user for user, secret in PASSWORDS.items() if secret in text], [], "passwords")


def a_source_that_has_lost_records(site):
    faults = {
        "shorter": "source_truncated",
        "rewritten": "diverged",
        "recreated": "topic_recreated",
        "deleted": "topic_missing",
        "expired": "records_missed",
    }
    with Pair(site, "lossy", [*faults, "sound"]) as (source, link, copy):
        source.broker.stop()
        earlier = shutil.copytree(source.data, source.data.with_suffix(".earlier"))
        source.start()
        for topic in faults:
            produce(source, topic, b"second")
            await_copy(copy, topic, b"first", b"second")
        link.is_cut = True
        source.kill()
        source.broker.wipe()
        earlier.rename(source.data)
        source.start()
        for topic in ("recreated", "deleted"):
            source.cli("topic", "delete", topic)
        source.cli("topic", "create", "recreated", "--partitions", "1")
        produce(source, "recreated", b"first", b"second", b"third")
        produce(source, "rewritten", b"other", b"third")
        produce(source, "expired", b"second", b"missed", b"kept")
        source.cli("topic", "delete-records", "expired", "--before", "3")
        link.is_cut = False
        for topic, kind in faults.items():
            await_fault(copy, topic, kind)
        produce(source, "sound", b"later")
        await_copy(copy, "sound", b"first", b"later")
        expect(partitions_in(copy, "stopped"), len(faults), "stopped partitions")
        expect(copy.attempt("mirror", "status").returncode, 10, "the exit code of the status")
        for topic in faults:
            expect(values(copy, topic), [b"first", b"second"], f"the copy of {topic}")
        copy.cli("topic", "delete", "rewritten")
        await_copy(copy, "rewritten", b"first", b"other", b"third")


def an_outage(site):
    with Pair(site, "outage", ["t"]) as (source, link, copy):
        link.is_cut = True
        produce(source, "t", b"meanwhile")
        eventually(lambda: partitions_in(copy, "unreachable"), 1, "unreachable partitions")
        expect_health(copy, UNHEALTHY, "mirror m", f"127.0.0.1:{link.port}")
        assert copy.metric("corelog_mirror_lag_seconds") > 0
        copy.cli("topic", "create", "local", "--partitions", "1")
        produce(copy, "local", b"own")
        expect([values(copy, "t"), values(copy, "local")], [[b"first"], [b"own"]], "the topics")
        link.is_cut = False
        await_copy(copy, "t", b"first", b"meanwhile")
        eventually(lambda: copy.attempt("cluster", "status").returncode, 0, "the cluster's status")
        eventually(lambda: copy.metric("corelog_mirror_lag_seconds"), 0, "the lag")
        expect(copy.metric("corelog_mirror_restarts_total"), 0, "restarts")


def spoiled_responses(site):
    with Pair(site, "spoiled", ["corrupt", "oversized", "sound"]) as (source, link, copy):
        # Enough partitions for each of the copier's connections to have some.
        source.cli("topic", "create", "wide", "--partitions", "32")
        eventually(lambda: partitions_in(copy, "copying"), 35, "copying partitions")
        link.spoils, sent = True, [b"first"]
        for topic, value in (("corrupt", CORRUPT), ("oversized", OVERSIZED)):
            produce(source, topic, value)
            sent.append(topic.encode())
            produce(source, "sound", sent[-1])
            await_copy(copy, "sound", *sent)
            await_fault(copy, topic, "malformed_batch")
            expect(values(copy, topic), [b"first"], f"the copy of {topic}")
        eventually(lambda: [partitions_in(copy, state) for state in ("stopped", "copying")],
                   [2, 33], "stopped and copying partitions")
        expect(copy.metric("corelog_mirror_restarts_total"), 0, "restarts")
        link.spoils = False
        copy.cli("mirror", "pause", "m")
        eventually(lambda: "mirror m is paused" in copy.attempt("cluster", "status").stdout, True,
                   "the note")
        copy.cli("mirror", "resume", "m")
        await_copy(copy, "corrupt", b"first", CORRUPT)
        await_copy(copy, "oversized", b"first", OVERSIZED)


def a_copier_that_dies_or_hangs(site):
    with Pair(site, "killed", ["t"], {"services.memory.bytes": "2GiB"}) as (source, _, copy):
        sent = [b"first"]
        expect(pathlib.Path(f"/proc/{copy.child()}/comm").read_text(), "corelog-mirror\n", "name")
        assert 2 << 30 <= resource.prlimit(copy.child(), resource.RLIMIT_DATA)[0] < 3 << 30
        for _ in range(3):
            killed, more = copy.child(), [os.urandom(100) for _ in range(20)]
            produce(source, "t", *more)
            os.kill(killed, signal.SIGKILL)
            sent += more
            eventually(lambda old=killed: copy.child() not in (None, old), True, "a new child")
            await_copy(copy, "t", *sent)
        sent.append(os.urandom(10_000_000))
        produce(source, "t", sent[-1])
        await_copy(copy, "t", *sent)
        assert 10_000_000 < copy.metric("corelog_mirror_copied_bytes_total") < 10_100_000
        for name, value in (("restarts_total", 3), ("running", 1), ("lag_records", 0)):
            expect(copy.metric(f"corelog_mirror_{name}"), value, name)
        copy.cli("mirror", "pause", "m")
        expect_health(copy, 0, "mirror m is paused")
        os.kill(copy.child(), signal.SIGSTOP)
        expect_health(copy, UNHEALTHY, "the process of the mirrors does not respond")
        copy.broker.restart()
        assert "not stopped in time" not in copy.logged()
        copy.cli("mirror", "failover", "m")
        eventually(copy.child, None, "the process of a sealed mirror")
        expect([one["state"] for one in status(copy)["topics"]], ["failed-over"], "the topics")
        expect_health(copy, 0)


def a_failover_without_source_and_copier(site):
    with Pair(site, "hung", ["t"]) as (source, _, copy):
        source.kill()
        os.kill(copy.child(), signal.SIGSTOP)
        copy.cli("mirror", "failover", "m")
        produce(copy, "t", b"own")
        expect(values(copy, "t"), [b"first", b"own"], "the topic")


def test_faults(site):
    """Side by side, since most of these wait 10 s for the copier to report a fault."""
    failures = []

    def run(case):
        try:
            case(site)
        except Exception as error:
            failures.append(f"{case.__name__}: {error!r}")

    cases = (logins_and_rights, a_source_that_has_lost_records, an_outage, spoiled_responses,
             a_copier_that_dies_or_hangs, a_failover_without_source_and_copier)
    side_by_side([functools.partial(run, case) for case in cases])
    assert not failures, "; ".join(failures)


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def ask(node, query):
    """The answer to a query in DescribeLogDirs."""
    field = varint(len(query) + 1) + query
    request = struct.pack(">hhihBBB", DESCRIBE_LOG_DIRS, 4, 1, 0, 0, 1, 1)
    request += varint(MIRRORS_TAG) + varint(len(field)) + field
    with socket.create_connection(("127.0.0.1", node.ports["client"])) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        response = frame(connection)
    return json.loads(response[response.index(b'{"'):])


def test_a_node_without_mirrors(site):
    node = site.node("no-mirrors", NO_SERVICES)
    expect(ask(node, b'{"status":null}'), {"status": {}}, "the status")
    for query, kind in ((b"", "invalid"), (b'{"check":"hunter2"}', "invalid"),
                        (b"[" * 100_000, "invalid"), (b" " * ((4 << 20) + 1), "too_large")):
        answer = ask(node, query)
        assert answer["failed"]["kind"] == kind and "hunter2" not in str(answer), answer
    node.await_log('limit="mirror-query"')
    expect((node.metric("corelog_mirror_running"), node.child()), (0, None), "an unused child")
    expect(ask(node, b'{"check":{"mirror":"m"}}')["failed"]["kind"], "invalid", "an empty mirror")
    child = node.child()
    node.broker.stop()
    assert not pathlib.Path(f"/proc/{child}").exists() and "ERROR" not in node.logged()
