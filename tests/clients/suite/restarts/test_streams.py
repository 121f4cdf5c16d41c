"""Kafka Streams while its broker is killed. Only a broker can shorten the group's sessions."""

import contextlib
import re

import pytest

from tests.clients.suite import streams
from tests.clients.suite.report import expect
from tests.clients.suite.streams_groups import PORTS, WORDS, Application
from tests.clients.suite.tools import Tools, table
from tests.cluster.nodes import NEWEST_KAFKA
from tests.cluster.single import install_kafka


@pytest.fixture(scope="module")
def stock(broker, logs):
    """The tools and the jars of the release that has streams groups."""
    install_kafka(NEWEST_KAFKA)
    with contextlib.closing(Tools(broker.address, logs, None, NEWEST_KAFKA)) as stock:
        yield stock


def test_word_count(tools, helper, name, broker):
    streams.count(tools, helper, name, broker)


def test_word_count_in_streams_group(stock, helper, name, broker):
    streams.count(stock, helper, name, broker, "streams")


def test_queries(stock, helper, name, broker):
    with contextlib.ExitStack() as running:
        application = Application(running, stock, helper, name)
        for port in PORTS:
            application.start(port)
        owners, state = application.advance(), application.state()
        expect((state[0], state[-1]), ("Stable", "2"), "state and members")
        application.stop(PORTS[0])
        application.start(PORTS[0])
        expect(application.advance(), owners, "owners after a static member's restart")
        expect(application.state(), state, "the group after a static member's restart")
        if broker.kind == "corelog":  # see test_copying.py
            broker.kill()
            broker.start()
            expect(application.advance(), owners, "owners after the broker's restart")
        describe(application, keeps_topology=broker.kind == "corelog")


def describe(application, keeps_topology):
    listed = table(application.tool("--list", "--state"))
    expect({"GROUP": application.name, "STATE": "Stable"} in listed, True, f"listed in {listed}")
    members = application.on_group("--describe", "--members")
    expect([len(re.findall(role, members)) for role in ("ACTIVE", "STANDBY")], [2, 2], members)
    offsets = table(application.on_group("--describe", "--offsets", "--verbose"))
    committed = [row["CURRENT-OFFSET"] for row in offsets if row["TOPIC"] == application.topic]
    expect(sum(map(int, committed)), application.count * len(WORDS), "committed offsets")
    if keeps_topology:  # Apache Kafka needs a plug-in
        topology = application.on_group("--describe", "--topology")
        expect("counts-repartition-source" in topology, True, topology)
