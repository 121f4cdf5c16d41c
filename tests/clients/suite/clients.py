"""Every client: how it is installed and how its adapter is started."""

import contextlib
import functools
import os
import pathlib
import subprocess

import pytest

from tests import cluster
from tests.clients.suite import tools
from tests.clients.suite.peer import Peer
from tests.cluster import nodes
from tests.cluster.launch import Cluster
from tests.cluster.single import install_kafka

HERE = pathlib.Path(__file__).resolve().parent.parent
CACHE = HERE / ".cache"
INSTALLED = ("go", "python", "kcat")

# What the second consumer implementation of the Java client is worth testing for.
JAVA_ASYNC = ("codec", "consume", "each-partition", "out-of-range", "large-record", "waiting")
JAVA_ASYNC_TRANSACTIONS = ("abort", "open-holds-back", "position")

# What kafkajs can do without reading: it reads in groups only.
KAFKAJS = ("create-", "altered-", "grown-")

# The Java client of Kafka 3.4 runs some of the tests that the present one runs.
OLD_JAVA = "java-3.4"
OLD_SCENARIOS = ("create-and-delete", "codec", "acks", "idempotent", "consume", "offsets")

BOTH = ("classic", "consumer")

ALL = ("",)


@functools.cache
def install():
    """Installs what is missing."""
    install_kafka()
    cluster.install(*INSTALLED)
    subprocess.run([HERE / "js/install", CACHE], check=True)


def peers(bootstrap, logs):
    """Every client, by name; librdkafka in a second process helps them all."""
    environment = os.environ | {
        "PYTHONPATH": str(HERE.parent.parent), "NODE_PATH": str(CACHE / "js/node_modules")}

    def python(script):
        return [CACHE / "venv/bin/python", HERE / script]

    def java(group_protocol):
        return [*nodes.java("3g", "warn"), "ClientAdapter", group_protocol]

    def old_java():
        classes = [CACHE / "java", CACHE / "old-jars/*", *CACHE.glob("jars/jackson-*")]
        return [*tools.JVM, "-cp", ":".join(map(str, classes)), "ClientAdapter", "classic"]

    def go(client):
        return [CACHE / "go-clients", client]

    def peer(name, command, **settings):
        return Peer(name, [*map(str, command), bootstrap], logs / f"{name}.log", environment,
                    **settings)

    clients = [
        peer("librdkafka", python("python/librdkafka.py"), groups=BOTH, truncation=True,
             transactions=ALL),
        peer("kcat", python("kcat/adapter.py")),
        peer("java", java("classic"), groups=("classic",), truncation=True, transactions=ALL),
        peer("java-async", java("consumer"), scenarios=JAVA_ASYNC, groups=("consumer",),
             truncation=True, transactions=JAVA_ASYNC_TRANSACTIONS),
        peer("franz-go", go("franz-go"), creates_topics=False, groups=BOTH, truncation=True,
             transactions=ALL),
        peer("sarama", go("sarama"), creates_topics=False),
        peer("kafka-go", go("kafka-go"), creates_topics=False),
        peer("kafka-python", python("python/kafka_python.py"), groups=("classic",),
             truncation=True),
        peer("aiokafka", python("python/aiokafka_client.py"), groups=("classic",)),
        peer("kafkajs", ["node", HERE / "js/adapter.js"], scenarios=KAFKAJS, groups=("classic",)),
        peer(OLD_JAVA, old_java(), scenarios=OLD_SCENARIOS,
             transactions=("commit", "abort", "fencing")),
    ]
    helper = peer("helper", python("python/librdkafka.py"))
    for client in clients:
        client.helper = helper
    wire = peer("wire", go("wire"))
    return {client.name: client for client in [*clients, helper, wire]}


@contextlib.contextmanager
def talking_to(broker, logs):
    """The clients of one node, or of `replicated.Brokers`. They are stopped afterwards."""
    clients = peers(broker.address, logs)
    with contextlib.ExitStack() as running:
        for client in clients.values():
            running.callback(client.stop)
            if isinstance(broker, Cluster):
                client.replication, client.cluster = len(broker.brokers), broker
        yield clients


# For the tables of tests: what each client can do. These are never started.
TRAITS = peers("", CACHE)
TESTED = [name for name in TRAITS if name not in (OLD_JAVA, "helper", "wire")]
# kcat ends when its broker does, and kafkajs reads in groups only.
SURVIVORS = [name for name in TESTED if name not in ("kcat", "kafkajs")]


def named(is_wanted):
    return [name for name in TESTED if is_wanted(TRAITS[name])]


def with_old_java(is_wanted):
    old = [pytest.param(OLD_JAVA, marks=pytest.mark.soak)]
    return named(is_wanted) + (old if is_wanted(TRAITS[OLD_JAVA]) else [])


def with_protocols(is_wanted):
    """Names of clients, each with one of its protocols of consumer groups."""
    return [(name, protocol) for name in TESTED for protocol in TRAITS[name].groups
            if is_wanted(TRAITS[name], protocol)]
