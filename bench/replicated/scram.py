"""A listener with TLS and SCRAM-SHA-512 for the loads, beside the launcher's with mutual TLS."""

import hashlib
import secrets

from tests.cluster.admin import ask, require, until
from tests.cluster.nodes import Node
from tests.cluster.security import CLIENT, Security

from .common import unused_port

# The mechanism, and Kafka's code for it.
MECHANISM, CODE = "SCRAM-SHA-512", 2
ITERATIONS = 4096
MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required"


class ScramListener:
    def __init__(self, security: Security) -> None:
        self.password, self.properties = security.password, security.properties("scram")
        self.addresses: dict[Node, str] = {}
        self.properties.write_text(
            f"security.protocol=SASL_SSL\nsasl.mechanism={MECHANISM}\n"
            f'sasl.jaas.config={MODULE} username="{CLIENT}" password="{self.password}";\n'
            f"ssl.truststore.type=PEM\nssl.truststore.location={security.ca}\n")

    def configure(self, node: Node) -> None:
        address = self.addresses[node] = f"{node.host}:{unused_port()}"
        added = {"listeners": f"LOADS://{address}", "advertised.listeners": f"LOADS://{address}",
                 "listener.security.protocol.map": "LOADS:SASL_SSL"}
        node.settings |= {name: f"{node.settings[name]},{value}" for name, value in added.items()}
        node.settings |= {"sasl.enabled.mechanisms": MECHANISM,
                          f"listener.name.loads.{MECHANISM.lower()}.sasl.jaas.config": f"{MODULE};"}

    def add_user(self, brokers: list[Node]) -> None:
        """A broker knows the user once it knows a topic that was created afterwards."""
        salt = secrets.token_bytes(16)
        salted = hashlib.pbkdf2_hmac("sha512", self.password.encode(), salt, ITERATIONS)

        def attempt() -> None:
            result, = ask(brokers[0], "AlterUserScramCredentials", 0, deletions=[], upsertions=[{
                "name": CLIENT, "mechanism": CODE, "iterations": ITERATIONS, "salt": salt,
                "salted_password": salted}]).results
            require(result.error_code == 0, f"adding a user: {result}")

        until(attempt)

    def client_flags(self, node: Node) -> list[str]:
        return ["--bootstrap", self.addresses[node], "--command-config", str(self.properties)]
