"""The right and the wrong logins of each mechanism, and how a client tries one.

An adapter gets {"op": "login", "login": Login}. It connects, writes `value` to `topic` `records`
times, reads the last one back, and answers with its offset. A user has rights on one topic for each
client, so a success shows that the broker has found the right principal.
"""

import dataclasses
import os
import re
import secrets
import time

from confluent_kafka.admin import AdminClient, NewTopic

from tests.clients.security import kdc, secured
from tests.clients.security.secured import LISTENERS, MECHANISMS, SESSION_MS, jaas
from tests.clients.suite.clients import CACHE, HERE
from tests.clients.suite.peer import Peer
from tests.clients.suite.report import eventually, expect
from tests.cluster import nodes

ACLS = "org.apache.kafka.tools.AclCommand"
USERS = ("certified", "plain", "salted", "bearer", "ticketed")
LACKS = {
    "librdkafka": {"GSSAPI"},  # its wheel is built without Cyrus SASL; kcat has it
    "kcat": {"OAUTHBEARER"},  # it can only make unsigned tokens
    "kafkajs": {"GSSAPI"},
}
CLIENTS = (*LACKS, "java", "franz-go", "sarama", "kafka-python", "aiokafka")
# Several TLS records.
VALUE_BYTES = 100_000
DENIED = re.compile(r"(?i)authoriz")
REFUSED = re.compile(r"Authentication failed|invalid_token|unexpected data in oauth response")
# With these mechanisms a client reports only a failed connection, not the cause.
HIDES_REFUSAL = {"kafka-python": MECHANISMS, "aiokafka": MECHANISMS, "kafkajs": ("OAUTHBEARER",)}
DELEGATED = "delegation-token"


@dataclasses.dataclass(frozen=True)
class Login:
    principal: str
    listener: str = "BOTH"
    mechanism: str = ""
    user: str = ""
    password: str = ""
    is_delegated: bool = False
    keystore: str = ""
    token: str = ""
    keytab: str = ""
    service: str = "kafka"
    records: int = 1
    pause_ms: int = 0

    def but(self, **changes):
        return dataclasses.replace(self, **changes)

    def java(self, realm, token_file=None):
        """The settings of a Java client."""
        settings = {"security.protocol": LISTENERS[self.listener]}
        settings |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": realm.pki.ca}
        if self.keystore:
            settings |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": self.keystore}
        if self.token:
            token_file.write_text(self.token)
            # Logins with equal options share their token.
            module = jaas(secured.OAUTH, distinct=secrets.token_hex(4))
            handler = f"{secured.MODULES}.oauthbearer.OAuthBearerLoginCallbackHandler"
            settings["sasl.login.callback.handler.class"] = handler
            settings["sasl.oauthbearer.token.endpoint.url"] = f"file:{token_file}"
        elif self.keytab:
            module = secured.kerberos(self.keytab, f"{self.user}@{kdc.REALM}")
            settings["sasl.kerberos.service.name"] = self.service
        else:
            name = secured.PLAIN if self.mechanism == "PLAIN" else secured.SCRAM
            delegated = {"tokenauth": "true"} if self.is_delegated else {}
            module = jaas(name, username=self.user, password=self.password, **delegated)
        if self.mechanism:
            settings |= {"sasl.mechanism": self.mechanism, "sasl.jaas.config": module}
        return settings


def with_password(realm, user, mechanism="PLAIN"):
    return Login(user, mechanism=mechanism, user=user, password=realm.passwords[user])


def another_password(_realm):
    return {"password": secrets.token_hex(12)}


def token_with(**changes):
    return lambda realm: {"token": realm.provider.token(**changes)}


# For each mechanism the logins that fail, by name: their changes to the one that succeeds.
FAULTS = {
    "TLS": {
        "foreign-certificate": lambda realm: {"keystore": realm.pki.foreign},
        "expired-certificate": lambda realm: {"keystore": realm.pki.expired},
        "no-certificate": lambda _: {"keystore": ""},
    },
    **{mechanism: {"wrong-password": another_password, "unknown-user": lambda _: {"user": "nobody"}}
       for mechanism in MECHANISMS[:3]},
    "OAUTHBEARER": {
        "foreign-token": token_with(key="foreign-signing"),
        "expired-token": token_with(exp=int(time.time()) - 3600),
        "unsigned-token": token_with(key=None),
        "other-audience": token_with(aud="others"),
        "other-issuer": token_with(iss="https://other.test"),
    },
    "GSSAPI": {
        "other-service": lambda _: {"service": "other"},
        "unmapped-user": lambda realm: {
            "user": "ticketed/admin", "keytab": realm.kdc.keytab("unmapped")},
    },
    DELEGATED: {"wrong-hmac": another_password},
}


def adapter(name, realm, token_file):
    environment = os.environ | {
        "PYTHONPATH": str(HERE.parents[1]), "NODE_PATH": str(CACHE / "js/node_modules")}
    command = {
        "java": [*nodes.java("512m", "warn"), *realm.java_options(f"file:{token_file}"), "Logins"],
        "kafkajs": ["node", HERE / "js/login.js"],
        **dict.fromkeys(("franz-go", "sarama"), [CACHE / "go-clients", "login", name]),
    }.get(name, [CACHE / "venv/bin/python", HERE / "python/login.py", name])
    return Peer(name, command, realm.pki.directory / f"{name}.log", environment)


class Logins:
    """The logins to one broker. Their secrets become those of the realm."""

    def __init__(self, realm, node, delegated):
        self.realm, self.node = realm, node
        self.token_file = realm.pki.directory / "token"
        self.right = {
            "TLS": Login("certified", "TLS", keystore=realm.pki.client),
            "PLAIN": with_password(realm, "plain"),
            **{name: with_password(realm, "salted", name) for name in MECHANISMS[1:3]},
            "OAUTHBEARER": Login("bearer", mechanism="OAUTHBEARER", token=realm.provider.token()),
            "GSSAPI": Login("ticketed", mechanism="GSSAPI", user="ticketed",
                            keytab=realm.kdc.keytab("ticketed")),
            DELEGATED: delegated,
        }
        self.wrong = {(mechanism, fault): self.right[mechanism].but(**changes(realm))
                      for mechanism, faults in FAULTS.items() for fault, changes in faults.items()}
        self.last_offsets = {}  # by client and principal
        for login in (*self.right.values(), *self.wrong.values()):
            realm.secrets |= {login.token.rpartition(".")[2], login.password} - {""}

    def prepare(self, admin):
        """`admin` runs a tool as the super user."""
        for user in USERS:
            rights = ["--operation", "All", "--topic", user]
            prefixed = ["--group", user, "--resource-pattern-type", "prefixed"]
            admin(ACLS, "--add", "--allow-principal", f"User:{user}", *rights, *prefixed)
        client = AdminClient({
            "bootstrap.servers": self.node.bootstrap("CLEAR"), "broker.address.family": "v4",
            "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
            "sasl.username": "admin", "sasl.password": self.realm.passwords["admin"]})
        topics = [NewTopic(f"{user}-{name}", 1) for user in USERS for name in CLIENTS]
        for created in client.create_topics(topics).values():
            created.result()

    def login(self, client, login, is_refused=False):
        """The offset of the record that was read back."""
        fields = dataclasses.asdict(login) | {
            "bootstrap": self.node.bootstrap(login.listener),
            "protocol": LISTENERS[login.listener],
            "ca": "" if login.listener == "CLEAR" else self.realm.pki.ca,
            "realm": kdc.REALM,
            "topic": f"{login.principal}-{client.name}",
            "value": secrets.token_hex(VALUE_BYTES // 2),
            "is_refused": is_refused,
        }
        if client.name == "java":
            fields["java"] = login.java(self.realm, self.token_file)
        offset = client.call("login", login=fields)
        self.last_offsets[client.name, login.principal] = offset
        return offset

    def refusal(self, client, login, is_refused):
        try:
            self.login(client, login, is_refused)
        except RuntimeError as error:
            if client.process.poll() is not None:
                raise
            return str(error)
        raise AssertionError("the client wrote and read a record")

    def refused(self, client, right, wrong):
        """The same client gets in before and after, and the login between writes nothing."""
        before = self.last_offsets.get((client.name, right.principal))
        before = self.login(client, right) if before is None else before
        why = self.refusal(client, wrong, is_refused=True)
        assert not DENIED.search(why.replace("authorization id", "")), f"it logged in: {why}"
        if wrong.mechanism and wrong.mechanism not in HIDES_REFUSAL.get(client.name, ()):
            assert REFUSED.search(why), f"not an authentication error: {why}"
        expect(self.login(client, right), before + 1, "the offset of the next record")

    def denied(self, client):
        stranger = self.right["PLAIN"].but(principal="salted")
        why = self.refusal(client, stranger, is_refused=False)
        assert DENIED.search(why), f"not an authorization error: {why}"

    def renews(self, client):
        """A producer outlives its session on one connection."""
        login = self.right["SCRAM-SHA-256"].but(listener="RENEWED", records=22)
        before = self.count("successful_reauthentication")
        self.login(client, login.but(pause_ms=SESSION_MS // 20))
        if before is not None:
            grew = lambda: self.count("successful_reauthentication") > before  # noqa: E731
            eventually(grew, True, "a re-authentication was counted", wait_s=10)

    def count(self, metric):
        """None of Apache Kafka, which has its metrics in JMX."""
        if self.node.broker.kind != "corelog":
            return None
        samples = nodes.scrape(self.node.broker).items()
        return sum(value for name, value in samples if f"_{metric}_total" in name)
