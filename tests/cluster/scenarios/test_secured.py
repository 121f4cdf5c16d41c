"""Secured clusters: new certificates, SASL beside Apache Kafka, and securing a running cluster."""

from collections.abc import Callable

from tests.cluster.ports import free_port

from ..admin import NotYet, ask, connect, until
from ..client import LEDGER, SPREAD_REPLICAS
from ..launch import ARRANGEMENTS
from ..nodes import Node, Settings
from ..plans import staged
from ..security import AUTHORIZER, CLIENT, STRANGER, Security
from ..stage import Stage
from ..workload import Ledger, Workload
from .shared import rolling_restart, security_of, swap_certificates

TOPIC_AUTHORIZATION_FAILED = 29
ALLOW_EVERYONE = "allow.everyone.if.no.acl.found"

SASL = staged("sasl", *ARRANGEMENTS, is_isolated=False, security="SASL_SSL")


def create_as(stage: Stage, user: str, node: Node, topic: str) -> int:
    def attempt() -> int:
        try:
            connection = connect(node, tls=security_of(stage).context(user))
        except OSError as error:
            raise NotYet(f"{node} refuses {user}: {error}") from error
        with connection:
            topics = [{"name": topic, "num_partitions": 1, "replication_factor": 1}]
            response = ask(node, "CreateTopics", 5, over=connection, topics=topics,
                           timeout_ms=8000, validate_only=True)
        return int(response.topics[0].error_code)

    return until(attempt)


@SASL
def test_forwarding(stage: Stage) -> None:
    """Every broker is a super user, so a denial shows that the controller has the client's name."""
    for node in stage.cluster.brokers:
        codes = [create_as(stage, user, node, "forwarded") for user in (CLIENT, STRANGER)]
        assert codes == [0, TOPIC_AUTHORIZATION_FAILED], f"{node} responds with {codes}"
        with connect(node, tls=security_of(stage).context(STRANGER)) as connection:
            topics = ask(node, "Metadata", 9, over=connection, topics=None).topics
        assert not topics, f"{node} shows a stranger {[one.name for one in topics]}"


@SASL
def test_swap_certificates(stage: Stage) -> None:
    swap_certificates(stage)


@SASL
def test_rolling_restart(stage: Stage) -> None:
    rolling_restart(stage)


def roll(stage: Stage, load: Ledger | Workload, change: Callable[[Node], Settings]) -> None:
    """Restarts each node with changed settings. `None` removes one."""
    for node in stage.cluster.brokers:
        node.stop()
        changed = node.settings | change(node)
        node.settings = {name: value for name, value in changed.items() if value is not None}
        node.start()
        stage.admin.settle()
        load.await_progress()


def open_listeners(**addresses: str) -> Settings:
    listeners = ",".join(f"{name}://{address}" for name, address in addresses.items())
    return {"listeners": listeners, "advertised.listeners": listeners}


def add_secure_listeners(stage: Stage, ledger: Ledger) -> None:
    """The first step. The tests' own requests then move to the new listeners."""
    cluster = stage.cluster
    security = Security(cluster.directory / "security", "SSL")
    ports = {node: (free_port(), free_port()) for node in cluster.nodes}
    roll(stage, ledger, lambda node: security.node_settings(node.id, node.host) | {
        "controller.listener.names": "CONTROLLER,QUORUM",
        "listener.security.protocol.map":
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SSL,QUORUM:SSL",
    } | open_listeners(
        PLAINTEXT=node.address, CONTROLLER=node.controller_address,
        SECURE=f"{node.host}:{ports[node][0]}", QUORUM=f"{node.host}:{ports[node][1]}"))
    cluster.security = security
    for node in cluster.nodes:
        node.port, node.controller_port = ports[node]
        node.secure(security)


def switch(stage: Stage) -> Settings:
    """The second step."""
    cluster = stage.cluster
    voters = ",".join(f"{node.id}@{node.controller_address}" for node in cluster.controllers)
    return {"controller.listener.names": "QUORUM,CONTROLLER", "controller.quorum.voters": voters,
            "inter.broker.listener.name": "SECURE"}


@staged("securing", "combined", is_loaded=False, is_isolated=False)
def test_secure_while_running(stage: Stage) -> None:
    """The steps of docs/security.md, with a client on each listener while it is open."""
    admin, old = stage.admin, Ledger(stage.cluster, "plaintext", len(SPREAD_REPLICAS))
    admin.create(old.topic, SPREAD_REPLICAS, min_insync_replicas=2)
    old.start()
    load = None
    try:
        add_secure_listeners(stage, old)
        load = Workload(admin)
        load.start()
        roll(stage, load, lambda _: switch(stage))
        old.finish()
        roll(stage, load, lambda node: AUTHORIZER | {
            "controller.listener.names": "QUORUM", ALLOW_EVERYONE: "true",
        } | open_listeners(SECURE=node.address, QUORUM=node.controller_address))
        assert create_as(stage, STRANGER, admin.any_broker(), LEDGER + "-2") == 0
        admin.grant(CLIENT)
        roll(stage, load, lambda _: {ALLOW_EVERYONE: None})
        test_forwarding(stage)
        old.check(admin)
        load.finish()
    finally:
        old.over.set()
        if load is not None:
            load.close()
