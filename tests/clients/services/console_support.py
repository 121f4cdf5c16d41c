"""A client of the console's API."""

import contextlib
import dataclasses
import json
import os
import pathlib
import time
import urllib.parse

from tests.clients.security import identity
from tests.clients.security.secured import MODULES, OAUTH, jaas
from tests.clients.services.nodes import PASSWORDS, sasl_settings
from tests.clients.services.web import Web
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOOL_S

# With `tls_settings`: the console's user is that of the client's certificate.
BY_CERTIFICATE = {
    "listener.name.console.ssl.client.auth": "required",
    "console.security.protocol": "SSL",
}


@dataclasses.dataclass(frozen=True)
class Console:
    """One browser. `web` carries its cookie."""

    web: Web

    @classmethod
    def of(cls, node, user="admin", password=None):
        """Logs in, if the node is secured."""
        web = node.web("console", None)
        if not node.is_secured:
            return cls(web)
        return cls.log_in(web, {"user": user, "password": password or PASSWORDS[user]})

    @classmethod
    def log_in(cls, web, credentials):
        response = web.post("/api/session", credentials)
        response.ok()
        return cls(web.with_headers({"Cookie": response.headers["Set-Cookie"].split(";")[0]}))

    def principal(self):
        return self.web.get("/api/session").ok()["principal"]

    def post(self, *args, **fields):
        return self.web.post("/api/command", {"args": args} | fields)

    def lines(self, *args, **fields):
        response = self.post(*args, **fields)
        expect(response.status, 200, f"{args}, with {response.body[:300]}")
        return [json.loads(line) for line in response.body.splitlines()]

    def values(self, *args, **fields):
        """What a command prints that must succeed."""
        lines = self.lines(*args, **fields)
        expect(lines[-1], {"exit": 0}, f"the end of {args}")
        return [line["value"] for line in lines if "value" in line]

    def failure(self, *args, **fields):
        """The error of a command that must start and fail."""
        last = self.lines(*args, **fields)[-1]
        assert last["exit"] in (1, 2), (args, last)
        return last["error"]

    def topics(self):
        return self.values("topic", "list")[0]["topics"]

    def jobs(self):
        return self.web.get("/api/jobs").ok()["jobs"]

    @contextlib.contextmanager
    def request(self, method, path, body=None):
        """A response whose body is unread."""
        headers = dict(self.web.headers) | {"Content-Type": "application/json"}
        with contextlib.closing(self.web.connect()) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            with connection.getresponse() as response:
                expect(response.status, 200, f"{method} {path}")
                yield response

    @contextlib.contextmanager
    def stream(self, *args, **fields):
        """The lines of a command as they come."""
        with self.request("POST", "/api/command", {"args": args} | fields) as response:
            yield lines_of(response)


def lines_of(response):
    """Keep-alives would keep the socket's timeout from ending a test."""
    deadline = time.monotonic() + TOOL_S
    for line in iter(response.readline, b""):
        assert time.monotonic() < deadline, f"the stream goes on with {line[:200]}"
        yield json.loads(line)


def export_path(*args, name="records.csv"):
    return "/api/export?" + urllib.parse.urlencode({"args": json.dumps(args), "name": name})


def first(lines, key):
    """The next line with this key."""
    for line in lines:
        if key in line:
            return line
    raise AssertionError(f"the stream has no line with {key}")


def add_user(node, name):
    """The console of a new SCRAM user."""
    node.cli("user", "add", name, env=os.environ | {"CORELOG_NEW_PASSWORD": "pepper"})
    login = {"user": name, "password": "pepper"}
    eventually(lambda: node.web("console", None).post("/api/session", login).status, 200, name)
    return Console.of(node, name, "pepper")


def await_commands(node, count):
    """Waits until so many threads of the services' process run a command."""

    def running():
        names = []
        for file in pathlib.Path(f"/proc/{node.child()}/task").glob("*/comm"):
            with contextlib.suppress(OSError):
                names.append(file.read_text().strip())
        return names.count("corelog-command")

    eventually(running, count, "the threads of commands")


def tls_settings(pki, provider):
    """A node with TLS, whose users log in with a password, or with a token of `provider`."""
    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": pki.ca}
    oauth = "listener.name.client.oauthbearer.sasl"
    return sasl_settings("client") | trust | {
        "listener.security.protocol.map": "CLIENT:SASL_SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": pki.issue("console", "/CN=broker", "ca"),
        "ssl.principal.mapping.rules": "RULE:^CN=(.*?),OU=Apps.*$/$1/L,DEFAULT",
        "sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
        f"{oauth}.jaas.config": jaas(OAUTH, unsecuredLoginStringClaim_sub="unused", **trust),
        f"{oauth}.server.callback.handler.class":
            f"{MODULES}.oauthbearer.OAuthBearerValidatorCallbackHandler",
        "sasl.oauthbearer.jwks.endpoint.url": provider.url,
        "sasl.oauthbearer.expected.issuer": identity.ISSUER,
        "sasl.oauthbearer.expected.audience": identity.AUDIENCE,
        "sasl.oauthbearer.clock.skew.seconds": 0,
    }
