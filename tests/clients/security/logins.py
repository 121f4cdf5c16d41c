"""Each client logs in by each of its mechanisms, with right and with wrong credentials.

An adapter gets {"op": "login", "login": Login}. It connects, writes `value` to `topic` `records`
times, reads the last one back, and answers with its offset. A user has rights on one topic for each
client, so a success shows that the broker has found the right principal.
"""

import dataclasses
import functools
import os
import re
import secrets
import time
import urllib.request

from tests.clients.security import kdc, secured
from tests.clients.security.secured import LISTENERS, MECHANISMS, SESSION_MS, jaas
from tests.clients.suite.clients import CACHE, HERE
from tests.clients.suite.peer import Peer
from tests.clients.suite.report import eventually, expect, side_by_side
from tests.clients.suite.tools import JVM, TOPICS

ACLS = "org.apache.kafka.tools.AclCommand"
USERS = ("certified", "plain", "salted", "bearer", "ticketed")
LACKS = {
    "librdkafka": {"GSSAPI"},  # its wheel is built without Cyrus SASL; kcat has it
    "kcat": {"OAUTHBEARER"},  # it can only make unsigned tokens
    "kafkajs": {"GSSAPI"},
}
CLIENTS = (*LACKS, "java", "franz-go", "sarama", "kafka-python", "aiokafka")
# aiokafka does not re-authenticate.
RENEWING = ("java", "librdkafka", "franz-go", "sarama", "kafka-python", "kafkajs")
DELEGATING = ("java", "franz-go")
KEYTAB_READERS = ("franz-go", "sarama")
# The Java client refuses these tokens itself, and retries an unmapped user for a minute.
NOT_WITH_JAVA = ("expired-token", "unsigned-token", "unmapped-user")
# Several TLS records.
VALUE_BYTES = 100_000
DENIED = re.compile(r"(?i)authoriz")
REFUSED = re.compile(r"Authentication failed|invalid_token|unexpected data in oauth response")
# With these mechanisms a client reports only a failed connection, not the cause.
HIDES_REFUSAL = {"kafka-python": MECHANISMS, "aiokafka": MECHANISMS, "kafkajs": ("OAUTHBEARER",)}
METRIC = r"^\w+_{}_total\S* (\d+)"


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


def cases(realm):
    """For each mechanism the login that succeeds, and those that fail, by name."""
    pki, provider, keytab = realm.pki, realm.provider, realm.kdc.keytab
    certified = Login("certified", "TLS", keystore=pki.client)
    keystores = {"foreign": pki.foreign, "expired": pki.expired, "no": ""}
    wrong = {f"{name}-certificate": certified.but(keystore=it) for name, it in keystores.items()}
    found = {"TLS": (certified, wrong)}
    for mechanism in MECHANISMS[:3]:
        right = with_password(realm, "plain" if mechanism == "PLAIN" else "salted", mechanism)
        wrong = {"wrong-password": right.but(password=secrets.token_hex(12))}
        found[mechanism] = right, wrong | {"unknown-user": right.but(user="nobody")}
    bearer = Login("bearer", mechanism="OAUTHBEARER", token=provider.token())
    tokens = {
        "foreign-token": provider.token(key="foreign-signing"),
        "expired-token": provider.token(exp=int(time.time()) - 3600),
        "unsigned-token": provider.token(key=None),
        "other-audience": provider.token(aud="others"),
        "other-issuer": provider.token(iss="https://other.test"),
    }
    found["OAUTHBEARER"] = bearer, {name: bearer.but(token=it) for name, it in tokens.items()}
    ticketed = Login("ticketed", mechanism="GSSAPI", user="ticketed", keytab=keytab("ticketed"))
    found["GSSAPI"] = ticketed, {
        "other-service": ticketed.but(service="other"),
        "unmapped-user": ticketed.but(user="ticketed/admin", keytab=keytab("unmapped")),
    }
    return found


def adapters(realm, token_file):
    environment = os.environ | {"NODE_PATH": str(CACHE / "js/node_modules")}
    java = [*JVM, *realm.java_options(f"file:{token_file}"), "-cp", f"{CACHE}/java:{CACHE}/jars/*"]
    commands = {
        "java": [*java, "Logins"],
        "kafkajs": ["node", HERE / "js/login.js"],
        **{name: [CACHE / "go-clients", "login", name] for name in ("franz-go", "sarama")},
    }
    python = [CACHE / "venv/bin/python", HERE / "python/login.py"]
    return [
        Peer(name, commands.get(name, [*python, name]), CACHE / f"{name}.log", environment)
        for name in CLIENTS
    ]


class Logins:
    """The tests against one broker. `admin` runs a tool as its super user."""

    def __init__(self, realm, node, admin, delegated):
        self.realm, self.node, self.admin, self.delegated = realm, node, admin, delegated
        self.token_file = realm.pki.directory / "token"
        self.cases = cases(realm)
        self.last_offsets = {}  # by client and principal

    def secrets(self):
        logins = [it for right, wrong in self.cases.values() for it in (right, *wrong.values())]
        logins.append(self.delegated)
        signatures = [login.token.rpartition(".")[2] for login in logins]
        return {*signatures, *(login.password for login in logins)} - {""}

    def run_all(self, report):
        for user in USERS:
            rights = ["--operation", "All", "--topic", user]
            prefixed = ["--group", user, "--resource-pattern-type", "prefixed"]
            self.admin(ACLS, "--add", "--allow-principal", f"User:{user}", *rights, *prefixed)
        for topic in (f"{user}-{client}" for user in USERS for client in CLIENTS):
            self.admin(TOPICS, "--create", "--topic", topic)
        clients = adapters(self.realm, self.token_file)
        try:
            side_by_side([functools.partial(self.run_client, report, it) for it in clients], 4)
            for client in clients:
                if client.name in RENEWING:
                    self.test(report, client, "re-authenticates", self.renews)
        finally:
            for client in clients:
                client.stop()

    def test(self, report, client, name, check, *arguments):
        report.test(f"security/{client.name}/{name}", lambda: check(client, *arguments))

    def run_client(self, report, client):
        test = functools.partial(self.test, report, client)
        for mechanism, (right, wrong) in self.cases.items():
            if mechanism in LACKS.get(client.name, ()):
                continue
            test(f"{mechanism}/accepted", self.login, right)
            if right.mechanism:
                test(f"{mechanism}/without-tls", self.login, right.but(listener="CLEAR"))
            for name, login in wrong.items():
                if client.name == "java" and name in NOT_WITH_JAVA:
                    continue
                if name != "unmapped-user" or client.name in KEYTAB_READERS:
                    test(f"{mechanism}/{name}", self.refused, right, login)
        test("denied", self.denied)
        if client.name in DELEGATING:
            test("delegation-token/accepted", self.login, self.delegated)
            forged = self.delegated.but(password=secrets.token_hex(12))
            test("delegation-token/wrong-hmac", self.refused, self.delegated, forged)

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
        stranger = self.cases["PLAIN"][0].but(principal="salted")
        why = self.refusal(client, stranger, is_refused=False)
        assert DENIED.search(why), f"not an authorization error: {why}"

    def renews(self, client):
        """A producer outlives its session on one connection."""
        login = self.cases["SCRAM-SHA-256"][0].but(listener="RENEWED", records=22)
        before = self.count("successful_reauthentication")
        self.login(client, login.but(pause_ms=SESSION_MS // 20))
        if before is not None:
            grew = lambda: self.count("successful_reauthentication") > before  # noqa: E731
            eventually(grew, True, "a re-authentication was counted", wait_s=10)

    def count(self, metric):
        """None of Apache Kafka, which has its metrics in JMX."""
        if self.node.broker.name != "Corelog":
            return None
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        page = opener.open(f"http://127.0.0.1:{self.node.ports['HTTP']}/metrics").read().decode()
        return sum(map(int, re.findall(METRIC.format(metric), page, re.MULTILINE)))
