"""Two nodes that log in to each other by GSSAPI, and two that do so by OAUTHBEARER.

Both are voters and hold a replica, so no record is acknowledged unless the logins succeed between
the controllers, from a broker to the controller, and from the follower to the leader.
"""

import contextlib

import pytest

from tests.clients.security import identity
from tests.clients.security.commands import Commands, add_user
from tests.clients.security.leaks import check_log, scram_secrets
from tests.clients.security.logins import with_password
from tests.clients.security.secured import LISTENERS, OAUTH, Realm, Secured, free_ports, jaas
from tests.cluster.nodes import kill_together

pytestmark = pytest.mark.xdist_group("security")

# The listeners between nodes. Each has only the mechanism under test.
INTERNAL = {"inter.broker": "renewed", "controller": "controller"}
# Only the super user that the mechanism yields can form a quorum.
PRINCIPALS = {"GSSAPI": "kafka", "OAUTHBEARER": identity.CLIENT_ID}


def between_nodes(realm: Realm, mechanism: str) -> dict[str, str]:
    protocols = LISTENERS | {"CONTROLLER": "SASL_SSL"}
    settings = {
        "listener.security.protocol.map": ",".join(map(":".join, protocols.items())),
        "inter.broker.listener.name": INTERNAL["inter.broker"].upper(),
        "sasl.kerberos.principal.to.local.rules": "DEFAULT",
        "sasl.oauthbearer.token.endpoint.url": realm.provider.token_url,
        "super.users": f"User:admin;User:{PRINCIPALS[mechanism]}",
    }
    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": realm.pki.ca}
    module = jaas(OAUTH, clientId=identity.CLIENT_ID, clientSecret=realm.provider.secret, **trust)
    for use, listener in INTERNAL.items():
        settings[f"sasl.mechanism.{use}.protocol"] = mechanism
        settings[f"listener.name.{listener}.sasl.enabled.mechanisms"] = mechanism
        settings[f"listener.name.{listener}.oauthbearer.sasl.jaas.config"] = module
    return settings


def format_nodes(corelog: str, realm: Realm, mechanism: str) -> list[Secured]:
    """Nodes are named `localhost`, as in the keytab."""
    ports = {node: free_ports() for node in (1, 2)}
    voters = ",".join(f"{node}@localhost:{own['CONTROLLER']}" for node, own in ports.items())
    nodes = []
    for node, own in ports.items():
        advertised = (f"{name}://localhost:{own[name]}" for name in (*LISTENERS, "CONTROLLER"))
        changes = between_nodes(realm, mechanism) | {
            "node.id": str(node),
            "controller.quorum.voters": voters,
            "advertised.listeners": ",".join(advertised),
        }
        name = f"{mechanism.lower()}-{node}"
        nodes.append(Secured(realm, name, corelog, own, changes))
    return nodes


@pytest.mark.parametrize("mechanism", PRINCIPALS)
def test_replicates(corelog: str, realm: Realm, mechanism: str) -> None:
    nodes = format_nodes(corelog, realm, mechanism)
    with contextlib.ExitStack() as running:
        for node in nodes:
            running.callback(node.broker.close)
            node.broker.launch()
        for node in nodes:
            node.broker.await_ready()
        admins = [Commands(corelog, realm, it, with_password(realm, "admin")) for it in nodes]
        admins[0].create("both", "--replication-factor", "2", "--config", "min.insync.replicas=2")
        for admin in admins:
            admin.await_topic("both")
        admins[0].round_trip("both")
        # Credentials pass through the quorum's log, from the format and from a forwarded request.
        secrets = realm.secrets | add_user(corelog, realm, nodes[0])
        secrets |= scram_secrets(nodes[0], "salted", realm.passwords["salted"])
        # Neither logs the other's death.
        kill_together([node.broker for node in nodes])
    for node in nodes:
        check_log(secrets, node.broker.log)
