"""The Java client of Kafka 3.4 runs some of the tests that the present one runs."""

from tests.clients.suite import copying
from tests.clients.suite import scenarios
from tests.clients.suite import transactions
from tests.clients.suite.clients import CACHE
from tests.clients.suite.peer import Peer
from tests.clients.ecosystem.programs import LOGS
from tests.clients.suite.tools import JVM

SCENARIOS = ("create-and-delete", "codec", "acks", "idempotent", "consume", "offsets")


def run_all(report, clusters):
    cluster = clusters.corelog
    classes = [CACHE / "java", CACHE / "old-jars/*", *CACHE.glob("jars/jackson-*")]
    command = [*JVM, "-cp", ":".join(map(str, classes)), "ClientAdapter", "classic",
               cluster.bootstrap]
    client = cluster.own(Peer("java-3.4", command, LOGS / "java-3.4.log", None, SCENARIOS,
                              transactions=("commit", "abort", "fencing")))
    client.helper = cluster.helper
    scenarios.run_all(report, [client], "old")
    transactions.run_client(report, client, cluster.helper, "old")
    report.test("java-3.4/copy-in-a-group",
                lambda: copying.copy(client, cluster.helper, "old-copy", "classic"))
    client.stop()
