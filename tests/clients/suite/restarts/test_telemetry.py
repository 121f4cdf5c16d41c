"""Clients push their metrics (KIP-714), and Corelog's /metrics has them."""

import re
import urllib.request

import pytest

from tests.cluster.logs import logged
from tests.clients.suite.members import Group
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import make
from tests.clients.suite.tools import contains

CLIENT_METRICS = "org.apache.kafka.tools.ClientMetricsCommand"
WANTED = "org.apache.kafka.consumer.coordinator.,org.apache.kafka.consumer.connection."
PARTITIONS, WAIT_S = 3, 60

pytestmark = pytest.mark.skipif("config.getoption('reference')", reason="Corelog only")


@pytest.fixture(scope="module")
def settings():
    return {"http.listener": "127.0.0.1:0"}


def test_pushed(broker, tools, clients, topic):
    url = re.findall(r"metrics and health are at (\S+)", logged(broker.log))[-1] + "/metrics"
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    one, other = Group(f"{topic}-a", "classic"), Group(f"{topic}-b", "classic")

    def values(name):
        one.poll()
        other.poll()
        with opener.open(url, timeout=WAIT_S) as page:
            found = re.findall(rf"^kafka_client_consumer_{name}{{.*}} (\S+)$",
                               page.read().decode(), re.MULTILINE)
        return list(map(float, found))

    make(clients["helper"], topic, PARTITIONS)
    tools.run(CLIENT_METRICS, "--alter", "--name", topic, "--metrics", WANTED, "--interval", "200",
              "--match", "client_software_name=apache-kafka-java|confluent-kafka-python")
    contains(tools.run(CLIENT_METRICS, "--describe"), topic, "interval.ms=200", WANTED)
    with one, other:
        one.open(clients["java"], [topic])
        other.open(clients["librdkafka"], [topic])
        eventually(lambda: values("coordinator_assigned_partitions"), [PARTITIONS] * 2,
                   "assigned partitions", WAIT_S)
        eventually(lambda: [value > 0 for value in values("connection_creation_total")],
                   [True] * 2, "connections since the start", WAIT_S)
        expect(values(r"fetch_\w+"), [], "what nobody has subscribed to")
        tools.run(CLIENT_METRICS, "--delete", "--name", topic)
        eventually(lambda: values(r"\w+"), [], "series without a subscription", WAIT_S)
