"""Puts every API to Apache Kafka and Corelog under every right, and compares; see ../README.md."""

import pathlib

import pytest

from tests.clients.differential import brokers, compare, known, recordings
from tests.clients.differential.rights import controller, table
from tests.clients.differential.rights.matrix import ADMIN, Matrix, User, outline
from tests.cluster import single
from tests.cluster.nodes import NEWEST_KAFKA, random_id

pytestmark = pytest.mark.xdist_group("differential-rights")

HERE = pathlib.Path(__file__).resolve().parent
ASKING = [f"rights/{name}.py" for name in ("controller", "matrix", "scenarios", "table")]
USERS = " ".join(f'user_{user}="{user}"' for user in (ADMIN, *table.PRINCIPALS))
MODULE = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    f'username="{ADMIN}" password="{ADMIN}" {USERS};'
)
SECURITY = {
    "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "listener.name.plaintext.plain.sasl.jaas.config": MODULE,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": f"User:{ADMIN};User:ANONYMOUS",
    "delegation.token.secret.key": "for-tests",
    "auto.create.topics.enable": "true",
}
# For a node with a controller listener.
CONTROLLER = SECURITY | {
    "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config": MODULE,
    "inter.broker.listener.name": "PLAINTEXT",
}
# A broker's handler does not ask for it: it is for the loggers of a controller.
CONTROLLER_ONLY = {("IncrementalAlterConfigs", ("ClusterAction", "Cluster"))}
# For tagged fields that Kafka lacks. Tests of verify, activity, mirrors and restores cover them.
CORELOG_ONLY = {
    ("DescribeLogDirs", right)
    for right in (("Read", "Topic"), ("Describe", "Topic"), ("Describe", "Group"),
                  ("Alter", "Cluster"), ("AlterConfigs", "Cluster"), ("ClusterAction", "Cluster"),
                  ("DescribeConfigs", "Cluster"))
}
# For the list of changes and a node's part of a bundle. The tests of those two cover them.
CORELOG_ONLY |= {
    ("DescribeLogDirs", ("DescribeConfigs", "Topic")),
    ("DescribeLogDirs", ("DescribeConfigs", "Group")),
    ("DescribeLogDirs", ("Describe", "DelegationToken")),
    ("DescribeConfigs", ("Alter", "Cluster")),
}
# For a group's dead-letter topic, which Kafka does not check. The tests of redrives cover it.
CORELOG_ONLY |= {(api, ("Write", "Topic")) for api in ("AlterConfigs", "IncrementalAlterConfigs")}
# They decide whether internal topics are created, which only a status's wording shows at once.
IN_BACKGROUND = {("StreamsGroupHeartbeat", ("Create", kind)) for kind in ("Cluster", "Topic")}

# Automatic creation also needs Describe, and either right suffices. So each shows when the other
# is denied, against a principal with only Describe.
ALTERNATIVES = {
    ("Metadata", ("Create", "Cluster")): ("Create", "Topic"),
    ("Metadata", ("Create", "Topic")): ("Create", "Cluster"),
}


@pytest.fixture(scope="module")
def by_broker(binary, tmp_path_factory):
    """The versions that Corelog serves, and its answers."""
    single.install_kafka(NEWEST_KAFKA)
    with brokers.corelog(binary, tmp_path_factory.mktemp("corelog"), SECURITY) as node:
        matrix = Matrix((node.host, node.port), str(node.data))
        served = matrix.admin.served()
        return served, matrix.run(served)


@pytest.fixture(scope="module")
def by_controller(binary, tmp_path_factory):
    """The same of a cluster of one node, since a single node has no controller listener."""
    single.install_kafka(NEWEST_KAFKA)
    node = single.corelog(binary, tmp_path_factory.mktemp("voter"), CONTROLLER)
    node.controller_port = node.port + 1
    node.settings |= {
        "process.roles": "broker,controller",
        "listeners": f"PLAINTEXT://{node.address},CONTROLLER://{node.controller_address}",
        "controller.quorum.bootstrap.servers": node.controller_address,
        "controller.listener.names": "CONTROLLER",
        "http.listener": "off",
    }
    node.format(random_id(), "--standalone")
    with node:
        matrix = controller.ControllerMatrix(User((node.host, node.port), str(node.data), ADMIN))
        served = matrix.served()
        return served, matrix.run(served)


@pytest.mark.parametrize("source", recordings.SOURCES)
def test_answers_differ_only_as_listed(pytestconfig, source, by_broker, by_controller, tmp_path):
    def ask():
        with brokers.kafka(tmp_path, CONTROLLER) as node:
            matrix = Matrix((node.host, node.port), str(node.data))
            answers = matrix.run(by_broker[0])
            return answers | controller.ControllerMatrix(matrix.admin).run(by_controller[0]), []

    inputs = CONTROLLER, table.rows(), by_broker[0], by_controller[0]
    recording = recordings.Recording(HERE / "kafka.zip", inputs, ASKING)
    kafka = recording.answers(pytestconfig, source, tmp_path, ask)
    corelog = by_broker[1] | by_controller[1]
    print(f"{len(corelog)} answers, for {len(table.PRINCIPALS)} principals")
    known.expect_none(known.unlisted(differences(kafka, corelog), known.entries(HERE)))


def test_a_broker_asks_for_each_right_of_the_table(by_broker):
    known.expect_none(unused_rights(*by_broker))


def test_a_controller_denies_each_api_that_has_rights(by_controller):
    known.expect_none(controller.unprotected(*by_controller))


def differences(kafka, corelog):
    """Lines `API versions | case | difference`, each with the principals that see it."""
    principals = {}
    for key in kafka | corelog:
        api, version, case, principal = key
        for line in compare.differences(kafka.get(key), corelog.get(key)):
            principals.setdefault(((api, version, case), line), []).append(principal)
    return compare.lines(
        (key, f"{line} | {' '.join(who) if len(who) <= 3 else f'{len(who)} principals'}")
        for (key, line), who in principals.items()
    )


def unused_rights(served, answers):
    """The rights of the table that change no answer: a handler does not ask for them."""
    for api in served:
        cases = {key[:3] for key in answers if key[0] == api}
        if not cases:
            yield f"{api} is served, but has no case"
        for right in table.rows()[api]:
            pairs = (("none", table.only(right)), ("all", table.denied(right)))
            asked = cases
            if other_right := ALTERNATIVES.get((api, right)):
                pairs = ((table.only(("Describe", "Topic")), table.denied(other_right)),)
                asked = {case for case in cases if case[2].startswith("creating")}
            if (api, right) not in CONTROLLER_ONLY | CORELOG_ONLY | IN_BACKGROUND and all(
                outline(answers[(*case, one)]) == outline(answers[(*case, other)])
                for case in asked
                for one, other in pairs
            ):
                yield f"{api} has {' on '.join(right)} in its row, but no answer depends on it"
