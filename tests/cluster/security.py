"""The certificates, passwords and settings of a secured cluster. Needs openssl."""

import secrets
import ssl
import subprocess
from pathlib import Path

# The principals. Nodes and the tests' single requests are super users; the workload has ACLs.
NODE, ADMIN, CLIENT, STRANGER = "node", "admin", "client", "stranger"
NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "30"]
AUTHORIZER: dict[str, object] = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": f"User:{NODE};User:{ADMIN}",
}
SESSION_MS = 5000


class Security:
    """Clients use mutual TLS. Nodes use `protocol`: SSL, or SASL_SSL with PLAIN."""

    def __init__(self, directory: Path, protocol: str) -> None:
        self.directory, self.protocol = directory, protocol
        self.ca, self.password = directory / "ca.crt", secrets.token_hex(12)
        directory.mkdir()
        self.openssl("-subj", "/CN=cluster tests", "-keyout", "ca.key", "-out", self.ca)
        for user in (ADMIN, CLIENT, STRANGER):
            self.issue(self.keystore(user), user)
            settings = self.tls_settings(self.keystore(user)) | {"security.protocol": "SSL"}
            lines = (f"{name}={value}\n" for name, value in settings.items())
            self.properties(user).write_text("".join(lines))

    def openssl(self, *arguments: str | Path) -> str:
        command = ["openssl", "req", "-x509", *NEW_KEY, *arguments]
        done = subprocess.run(
            command, cwd=self.directory, text=True, capture_output=True, check=False)
        assert done.returncode == 0, f"openssl: {done.stderr}"
        return done.stdout

    def issue(self, keystore: Path, user: str, host: str = "127.0.0.1") -> bytes:
        """Replaces a keystore in one step, and returns its certificate in DER."""
        new = keystore.with_suffix(".new")
        certificate = self.openssl(
            "-CA", self.ca, "-CAkey", "ca.key", "-subj", f"/CN={user}", "-keyout", new,
            "-addext", f"subjectAltName=IP:{host}", "-addext", "basicConstraints=CA:FALSE")
        new.write_text(new.read_text() + certificate)
        new.replace(keystore)
        return ssl.PEM_cert_to_DER_cert(certificate)

    def keystore(self, name: str) -> Path:
        return self.directory / f"{name}.pem"

    def properties(self, user: str) -> Path:
        """A `client.properties`."""
        return self.directory / f"{user}.properties"

    def tls_settings(self, keystore: Path) -> dict[str, object]:
        return {"ssl.keystore.type": "PEM", "ssl.keystore.location": keystore,
                "ssl.truststore.type": "PEM", "ssl.truststore.location": self.ca}

    def node_settings(self, node_id: int, host: str) -> dict[str, object]:
        """Issues the node's certificate."""
        keystore = self.keystore(f"{NODE}-{node_id}")
        self.issue(keystore, NODE, host)
        settings = self.tls_settings(keystore) | {
            "ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/"}
        if self.protocol == "SASL_SSL":
            module = (
                f'org.apache.kafka.common.security.plain.PlainLoginModule required '
                f'username="{NODE}" password="{self.password}" '
                f'user_{NODE}="{self.password}" user_{ADMIN}="{self.password}";')
            settings |= {
                "sasl.enabled.mechanisms": "PLAIN",
                "sasl.mechanism.inter.broker.protocol": "PLAIN",
                "sasl.mechanism.controller.protocol": "PLAIN",
                "connections.max.reauth.ms": SESSION_MS,
                "listener.name.brokers.plain.sasl.jaas.config": module,
                "listener.name.controller.plain.sasl.jaas.config": module,
            }
        return settings

    def context(self, user: str) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.ca)
        context.load_cert_chain(self.keystore(user))
        return context

    def librdkafka(self, user: str) -> dict[str, str]:
        keystore = str(self.keystore(user))
        return {"security.protocol": "SSL", "ssl.ca.location": str(self.ca),
                "ssl.certificate.location": keystore, "ssl.key.location": keystore}
