"""`corelog connect` against workers that misbehave. The ecosystem tests have real ones."""

import base64
import contextlib
import http.server
import json
import ssl
import threading

from tests.clients.services.console_support import Console
from tests.clients.services.test_cli import has, run
from tests.clients.suite.report import expect
from tests.cluster.ports import free_port

PIN, PASSWORD = "pin-4711", "hunter2-of-the-url"
CONFIG = {"name": "c", "connector.class": "Sink", "pin": PIN, "table": "orders",
          "url": f"jdbc:x://al:{PASSWORD}@db/shop"}
TRACE = f"a.Failure: outer\n\tat a.B.c(B.java:1)\nCaused by: a.Login: {PIN} or {PASSWORD}\x1b[31m"
STATUS = {"connector": {"state": "RUNNING", "worker_id": "w:1"},
          "tasks": [{"id": 0, "state": "FAILED", "worker_id": "w:1", "trace": TRACE}]}
INFO = {"config": CONFIG, "type": "sink"}
LIST = "GET /connectors?expand=status&expand=info"
DEFINITIONS = "GET /connector-plugins/Sink/config"
VALIDATE = "PUT /connector-plugins/Sink/config/validate"
ROUTES = {
    LIST: (200, {"c": {"status": STATUS, "info": INFO}}),
    "GET /connectors/c": (200, INFO),
    "GET /connectors/c/status": (200, STATUS),
    DEFINITIONS: (200, [{"name": "pin", "type": "PASSWORD", "required": True}]),
    VALIDATE: (200, {"configs": []}),
}


class Worker(http.server.BaseHTTPRequestHandler):
    """A route is a status with JSON, None to hang up, or a list of those for its requests."""

    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        route, login = f"{self.command} {self.path}", self.headers.get("Authorization")
        self.server.requests.append((route, json.loads(body) if body else None, login))
        response = self.server.routes.get(route, (404, {"error_code": 404, "message": "not found"}))
        if self.server.login not in (None, login):
            response = (401, "User cannot access the resource.")
        elif isinstance(response, list):
            response = response.pop(0)
        if response:
            text = json.dumps(response[1]).encode()
            self.send_response(response[0])
            self.send_header("Content-Length", str(len(text)))
            self.send_header("Location", "/elsewhere")
            self.end_headers()
            with contextlib.suppress(ConnectionError):
                self.wfile.write(text)

    do_GET = do_PUT = do_POST = do_PATCH = do_DELETE = answer

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def worker(routes=None, login=None, certificate=None):
    with http.server.HTTPServer(("127.0.0.1", 0), Worker) as server:
        server.routes, server.requests = ROUTES | (routes or {}), []
        server.login = login and f"Basic {base64.b64encode(login.encode()).decode()}"
        server.url = f"{'https' if certificate else 'http'}://127.0.0.1:{server.server_port}"
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.shutdown()


def connect(site, urls, *arguments, **options):
    done = run([site.corelog, "connect", *arguments], CORELOG_CONNECT_URL=urls, **options)
    said = done.stdout + done.stderr
    assert not any(secret in said for secret in (PIN, PASSWORD, "\x1b")), said
    return said


def changes(server):
    return [(route, body) for route, body, _ in server.requests
            if not route.startswith("GET") and route != VALIDATE]


def test_secrets_are_hidden(site):
    invalid = {"configs": [{"value": {"name": "table", "errors": [f"no login with {PIN}"]}}]}
    refusal = {"PUT /connectors/c/pause": (500, {"message": f"lost {PASSWORD}"})}
    with worker(refusal | {VALIDATE: (200, invalid)}) as server:
        for arguments, code, words in (
            (["list"], 0, "a.Login: [hidden] or [hidden]"),
            (["describe", "c"], 0, "url = jdbc:x://[hidden]@db/shop"),
            (["describe", "c", "-o", "json"], 0, '"table": "orders"'),
            (["alter", "c", "--config", "table=x", "--dry-run"], 10, "table: no login with [hid"),
            (["alter", "c", "--config", "pin=other"], 1, "not altered: table: no login"),
            (["alter", "c", "--config", "pin=[hidden]"], 2, "in place of a secret"),
            (["pause", "c"], 1, "lost [hidden] (500"),
        ):
            has(connect(site, server.url, *arguments, code=code), words)
        expect(changes(server), [("PUT /connectors/c/pause", None)], "the changes")
        del server.routes[DEFINITIONS]
        has(connect(site, server.url, "describe", "c"), "table = [hidden]", "class = Sink")


def test_alter_changes_single_settings(site):
    patch, put = "PATCH /connectors/c/config", "PUT /connectors/c/config"
    given = {"tasks.max": "2", "table": None}
    whole = {name: value for name, value in (CONFIG | given).items() if value}
    for status, expected in ((200, [(patch, given)]), (405, [(patch, given), (put, whole)])):
        with worker({patch: (status, {}), put: (200, {})}) as server:
            alter = ["alter", "c", "--file", "-", "--unset", "table"]
            has(connect(site, server.url, *alter, input='{"tasks.max": 2}'), "table is removed")
            has(connect(site, server.url, "alter", "c", "--unset", "x", code=1), "no setting `x`")
            expect(changes(server), expected, f"the changes after {status}")


def test_failover_and_retries(site):
    dead, rebalance = f"http://127.0.0.1:{free_port()}", (409, {"message": "stale configuration"})
    with (worker({LIST: None}) as rude, worker({LIST: (503, "")}) as busy,
          worker({"DELETE /connectors/c": [rebalance, rebalance, (204, "")]}) as good):
        for first in (dead, rude.url, busy.url):
            has(connect(site, f"{first},{good.url}", "list", "-o", "json"), good.url)
        has(connect(site, f"{dead},{dead}", "list", code=1), "none of 2 workers answers")
        has(connect(site, good.url, "delete", "c", code=1), "add --yes")
        has(connect(site, good.url, "delete", "c", "--yes"), "deleted `c`")
        expect(len(changes(good)), 3, "the attempts")
    with worker({"POST /connectors": (409, {"message": "Connector d already exists"})}) as server:
        for name in "cd":
            create = ["create", name, "--config", "connector.class=Sink"]
            has(connect(site, server.url, *create, code=1), "exists")
        expect(len(changes(server)), 1, "the attempts")


def test_a_starting_worker_is_passed_over(site):
    no_routes, delete = (404, {"message": "Not Found", "status": "404"}), "DELETE /connectors/c"
    no_topics = {LIST: (200, {}), "GET /health": (503, {"status": "starting"})}
    with (worker(dict.fromkeys(ROUTES, no_routes)) as early, worker(no_topics) as later,
          worker({LIST: [(404, "<html>"), ROUTES[LIST]]}) as only,
          worker({delete: (204, ""), "GET /connectors/c/topics": no_routes}) as good):
        for urls, arguments, words in (
            ((early, good), ["list"], "RUNNING"),
            ((later, good), ["list"], "RUNNING"),
            ((only,), ["list"], "RUNNING"),
            ((early, good), ["describe", "c"], "RUNNING"),
            ((early, good), ["delete", "c", "--yes"], "deleted"),
        ):
            has(connect(site, ",".join(it.url for it in urls), *arguments), words)
        expect(changes(good), [(delete, None)], "the changes")


def test_forms_of_a_config(site):
    file, config = site.directory / "connector", {"name": "d", "connector.class": "Sink", "a": "ë"}
    request = {"name": "d", "config": config}
    output = request | {"tasks": [{"connector": "d", "task": 0}], "type": "sink"}
    properties = "# A sink\r\nname=d\r\nconnector.class : Si\\\r\n  nk\r\na = ë \r\n"
    with worker({"POST /connectors": (201, {})}) as server:
        for given, encoding, state in (
            (properties, "utf-8-sig", None),
            (properties + "initial_state=paused", "utf-16", "PAUSED"),
            (json.dumps(request | {"initial_state": "STOPPED"}), "utf-8", "STOPPED"),
            (json.dumps(request | {"initial_state": "RUNNING"}), "utf-8", None),
            (json.dumps(output), "utf-8-sig", None),
            (json.dumps({"c": {"info": INFO}, "d": {"info": output}}), "utf-8", None),
        ):
            file.write_bytes(given.encode(encoding))
            connect(site, server.url, "create", "d", "--file", file)
            wanted = request | ({"initial_state": state} if state else {})
            expect(changes(server), [("POST /connectors", wanted)], given)
            server.requests.clear()
        for verb, words in ("create", "none of RUNNING"), ("alter", "only a new connector"):
            has(connect(site, server.url, verb, "c", "--config=initial_state=x", code=2), words)


def test_headers_are_hidden_and_never_stored_as_hidden(site):
    headers = f"Authorization: Token {PIN}|X-Client-Secret: {PASSWORD}"
    info = {"config": {"connector.class": "Sink", "headers": headers}, "type": "source"}
    offset = {"partition": {"url": f"http://a/{PIN}", "headers": {"A": "b"}}, "offset": {"page": 7}}
    with worker({LIST: (200, {"c": {"status": STATUS, "info": info}}),
                 "GET /connectors/c": (200, info),
                 "GET /connectors/c/offsets": (200, {"offsets": [offset]})}) as server:
        for arguments, words in (
            (["list"], "[hidden] or [hidden]"),
            (["describe", "c"], "headers = [hidden]"),
            (["offsets", "c"], "headers=[hidden]"),
            (["alter", "c", "--dry-run", f"--config=header.A={PIN}"], "header.A = [hidden]"),
        ):
            has(connect(site, server.url, *arguments), words)
        for shown in connect(site, server.url, "describe", "c", "-ojson"), "headers = [hidden]":
            for verb in "create", "alter":
                said = connect(site, server.url, verb, "c", "--file=-", input=shown, code=2)
                has(said, "`headers` has [hidden]")
        expect(changes(server), [], "the changes")


def test_stop_and_offsets(site):
    stop, reset, status = (f"{verb} /connectors/c/{part}" for verb, part in (
        ("PUT", "stop"), ("DELETE", "offsets"), ("GET", "status")))
    offsets = [{"partition": {"kafka_topic": "t", "kafka_partition": index},
                "offset": {"kafka_offset": 2**63 - 1}} for index in (2, 10)]
    with worker() as server:
        has(connect(site, server.url, "stop", "c", code=1), "Kafka 3.5")
        has(connect(site, server.url, "reset-offsets", "c", "--yes", code=1), "connect stop")
        expect(changes(server), [(stop, None)], "the changes")
    with worker({stop: (204, ""), reset: (200, {}),
                 status: (200, {"connector": {"state": "STOPPED"}}),
                 "GET /connectors/c/offsets": (200, {"offsets": offsets[::-1]})}) as server:
        has(connect(site, server.url, "reset-offsets", "c", code=1), "add --yes")
        settings = {"console.connect.clusters": f"main={server.url}"}
        node, target = site.node("connect", settings, is_secured=True), ("--cluster=main", "c")
        node.allow("alice", "--operation", "describe-configs", "--cluster")
        admin, alice = Console.of(node), Console.of(node, "alice")
        expect(alice.values("connect", "offsets", *target), [{"offsets": offsets}], "the offsets")
        for words in ("connect", "stop", *target), ("connect", "reset-offsets", "--yes", *target):
            has(alice.failure(*words), "ALTER")
            expect(admin.values(*words)[0]["state"], "STOPPED", "the state")
        expect(changes(server), [(stop, None), (reset, None)], "the changes")


def test_bad_responses(site):
    for response, words in (
        ((307, ""), "redirects are not followed"),
        ((200, PIN), "is this a Connect worker?"),
        ((200, "x" * (33 << 20)), "above 32 MiB"),
    ):
        with worker({LIST: response}) as server:
            has(connect(site, server.url, "list", code=1), words)
            expect(len(server.requests), 1, "the requests")


def test_names_stay_one_segment(site):
    for name, segment in ((".", "%2E"), ("..", "%2E%2E"), ("../c?x#", "..%2Fc%3Fx%23")):
        with worker() as server:
            has(connect(site, server.url, "delete", "--yes", name, code=1), "connect list")
            expect(server.requests, [(f"GET /connectors/{segment}", None, None)], name)


def test_tls_and_login(site):
    file = site.directory / "connect.properties"
    file.write_text(f"connect.basic.auth.user.info=al:{PASSWORD}\n")
    trust = ["list", "--tls-ca", site.pki.ca]
    with worker(login=f"al:{PASSWORD}", certificate=site.pki.server) as server:
        url, with_login = server.url, server.url.replace("//", f"//al:{PASSWORD}@")
        has(connect(site, url, "list", code=1), "TLS failed")
        said = connect(site, url, *trust, "--sasl-user", "al", code=1, CORELOG_SASL_PASSWORD=PIN)
        has(said, "requires a login")
        expect(server.requests, [(LIST, None, None)], "the requests without a worker's login")
        has(connect(site, url.replace("//", "//al:x@"), *trust, code=1), "not accepted")
        has(connect(site, "", *trust, "--workers", with_login, code=2), "process list")
        has(connect(site, with_login, *trust), "RUNNING")
        has(connect(site, url, *trust, "--command-config", file), "RUNNING")
        clusters = {"CORELOG_CONSOLE_CONNECT_CLUSTERS": f"main={with_login}"}
        has(connect(site, "", *trust, "--cluster", "main", **clusters), "RUNNING")
        has(connect(site, "", *trust, "--cluster", "x", code=2, **clusters), "no Connect cluster")
