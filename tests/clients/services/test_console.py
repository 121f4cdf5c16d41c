"""The console's server: its files, its guards, its sessions and the rights of its users.

`test_console_commands.py` has streams, jobs and limits, and `tests/console` has the pages.
"""

import gzip
import http.client
import http.server
import json
import re
import socket
import subprocess
import threading
import time

from tests.clients.security import identity
from tests.clients.services.console_support import (
    BY_CERTIFICATE,
    Console,
    add_user,
    await_commands,
    export_path,
    first,
    tls_settings,
)
from tests.clients.services.nodes import PASSWORDS
from tests.clients.services.web import Web
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOOL_S

LIST = {"args": ["topic", "list"]}


def test_files_and_headers(site):
    web = site.secured.web("console", None)
    page = web.get("/")
    script = re.search(r'src="(/assets/[^"]+\.js)"', page.body.decode())[1]
    for path, status, media_type in (
        ("/topics?name=a", 200, "text/html"),
        (script, 200, "text/javascript"),
        ("/assets/vendor/preact.d.ts", 404, "application/json"),
        ("/assets/../Cargo.toml", 404, "application/json"),
        ("/api/nothing", 404, "application/json"),
        ("/api/command", 405, "application/json"),
        ("/api/jobs", 401, "application/json"),
    ):
        response = web.get(path)
        headers, policy = response.headers, response.headers["Content-Security-Policy"]
        expect((response.status, headers.get_content_type()), (status, media_type), path)
        sources = {source for part in policy.split(";") for source in part.split()[1:]}
        expect(sources, {"'none'", "'self'"}, f"the sources in {policy}")
        assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy, policy
        expect(headers["X-Content-Type-Options"], "nosniff", path)
        expect(headers["Cache-Control"], "no-cache" if status == 200 else "no-store", path)
        expect(headers["WWW-Authenticate"], None, "the challenge")
    plain, packed = web.get(script), web.get(script, headers={"Accept-Encoding": "br, gzip"})
    expect(gzip.decompress(packed.body), plain.body, "the compressed file")
    for tag, status in ((plain.headers["ETag"], 304), (page.headers["ETag"], 200)):
        expect(web.get(script, headers={"If-None-Match": tag}).status, status, "a revalidation")


def test_other_sites_reach_no_open_console(site):
    node = site.node("console-origins", {"services.allowed.origins": "*,https://b.test"})
    web, create = node.console, {"args": ["topic", "create", "foreign"]}
    for headers in (
        {"Host": "b.test"},
        {"Origin": "https://b.test"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "null"},
        {"Sec-Fetch-Site": "same-site"},
        {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"},
        {"Referer": "http://b.test/"},
    ):
        page = web.with_headers(headers)
        preflight = {"Access-Control-Request-Method": "POST"}
        for response in (
            page.post("/api/command", create),
            page.get(export_path("consume", "foreign")),
            page.request("OPTIONS", "/api/command", headers=preflight),
        ):
            response.error(40301)
            expect(response.headers["Access-Control-Allow-Origin"], None, f"CORS for {headers}")
    for media_type in ("text/plain", "application/x-www-form-urlencoded", None):
        web.post("/api/command", create, content_type=media_type).error(415)
    link = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
    expect(web.get("/topics", headers=link).status, 200, "a link from another site")
    own = web.with_headers({"Origin": web.url, "Sec-Fetch-Site": "same-origin"})
    expect(Console(own).topics(), [], "the topics")


def test_login_and_logout(site):
    node = site.secured
    web = node.web("console", None)
    visitor = {"principal": None, "has_login": True, "takes_tokens": False, "has_sso": False}
    expect(web.get("/api/session").ok(), visitor, "the session before a login")
    for body, code in (
        ({"user": "alice", "password": PASSWORDS["bob"]}, 40101),
        ({"token": "a.b.c"}, 40101),
        ({"user": "alice"}, 400),
        ({"user": "a:b", "password": "c"}, 400),
        ("{", 400),
        ({"token": "x" * 40_000}, 413),
    ):
        response = web.post("/api/session", body)
        response.error(code)
        expect(response.headers["Set-Cookie"], None, "the cookie of a refused login")
    guessed = web.with_headers({"Cookie": f"corelog-session-{web.port}=a"})
    for stranger in (web, guessed, web.with_password("alice", "wrong")):
        stranger.post("/api/command", LIST).error(40101)
        stranger.get(export_path("consume", "t")).error(40101)
        stranger.delete("/api/jobs/a").error(40101)
    response = web.post("/api/session", {"user": "alice", "password": PASSWORDS["alice"]})
    facts = {"principal": "User:alice", "bootstrap": node.bootstrap, "registry": node.registry.url}
    expect({name: response.ok()[name] for name in facts}, facts, "the session")
    cookie = rf"corelog-session-{web.port}=[\w-]{{43}}; Path=/api; HttpOnly; SameSite=Strict"
    assert re.fullmatch(cookie, response.headers["Set-Cookie"]), response.headers
    expect(Console(node.web("console", "bob")).principal(), "User:bob", "a program's login")
    node.cli("topic", "create", "console-logout")
    leaving, staying = Console.of(node), Console.of(node)
    with leaving.stream("consume", "console-logout", "--follow") as lines:
        assert "Max-Age=0" in leaving.web.delete("/api/session").headers["Set-Cookie"]
        assert "log in again" in first(lines, "exit")["error"]
    expect((leaving.principal(), staying.principal()), (None, "User:admin"), "after a logout")


def test_sessions_expire(site):
    """A session that may be idle for an hour can end only by its lifetime."""
    for idle, lifetime, is_background in (("3s", "1h", True), ("1h", "3s", False)):
        settings = {"console.session.idle.ms": idle, "console.session.lifetime.ms": lifetime}
        node = site.node(f"console-expiry-{idle}", settings, is_secured=True)
        node.cli("topic", "create", "t")
        console = Console.of(node)

        def poll(it=console, is_background=is_background):
            return it.post("topic", "list", is_background=is_background).status

        with console.stream("consume", "t", "--follow") as lines:
            eventually(poll, 401, f"the end of a session with {settings}")
            assert "session has ended" in first(lines, "exit")["error"]
        node.kill()


def test_a_session_and_its_streams_end_with_the_user(site):
    node, topic = site.secured, "console-outlasting"
    node.cli("topic", "create", topic)
    for user in ("console-leaving", "console-staying"):
        node.allow(user, "--operation", "read", "--topic", topic)
    leaving, staying = add_user(node, "console-leaving"), add_user(node, "console-staying")
    follow = ("consume", topic, "--follow")
    with (
        leaving.stream(*follow) as ended,
        leaving.request("GET", export_path(*follow)) as download,
        staying.stream(*follow) as kept,
    ):
        node.cli("user", "remove", "console-leaving")
        assert "log in again" in first(ended, "exit")["error"]
        try:
            raise AssertionError(f"the download looks complete: {download.read()}")
        except (http.client.IncompleteRead, ConnectionError):
            leaving.post("topic", "list").error(40101)
        node.cli("produce", topic, input="later\n")
        expect(first(kept, "value")["value"]["value"], "later", "the other user's record")
    await_commands(node, 0)
    add_user(node, "console-leaving")
    expect(leaving.principal(), None, "the old session of a user who is back")


def test_tls_with_tokens_and_certificates(site):
    pki = site.pki
    provider = identity.IdentityProvider(pki)
    settings = tls_settings(pki, provider)
    node = site.node("console-tls", settings)
    web = Web(node.ports["console"], site.tls())
    expect(web.get("/api/session").ok()["takes_tokens"], True, "the offer of tokens")
    response = web.post("/api/session", {"token": provider.token()})
    assert response.headers["Set-Cookie"].endswith("; Secure"), response.headers
    expect(response.ok()["principal"], "User:bearer", "the token's user")
    brief = Console.log_in(web, {"token": provider.token(exp=int(time.time()) + 6)})
    eventually(brief.principal, None, "the session of an expired token")
    node.kill()

    node.configure(settings | BY_CERTIFICATE)
    node.start()
    assert "certificate" in web.get("/").error(40301)
    certified = Console(Web(web.port, site.tls(pki.client)))
    session = certified.web.get("/api/session").ok()
    expect((session["principal"], session["has_login"]), ("User:certified", False), "the session")
    certified.failure("topic", "create", "t")
    node.await_log("audit: denied", '"User:certified"')


def test_single_sign_on_trusts_what_the_shared_section_of_a_jaas_file_trusts(site):
    provider, file = identity.IdentityProvider(site.pki), site.directory / "console-sso.jaas"
    settings = tls_settings(site.pki, provider) | {
        "java.security.auth.login.config": file,
        "console.oidc.issuer": provider.url,
        "console.oidc.client.id": "console",
    }
    module = settings.pop("listener.name.client.oauthbearer.sasl.jaas.config")
    file.write_text(f"client.KafkaServer {{ {module} }};")
    node = site.node("console-sso", settings)
    web = Web(node.ports["console"], site.tls())
    expect(Console.log_in(web, {"token": provider.token()}).principal(), "User:bearer", "the user")
    # This provider's document names no issuer. Without trust it is not read, and the status is 503.
    message = web.with_headers({"Origin": web.url}).post("/api/sso/start", {}).error(40101)
    assert "but console.oidc.issuer is" in message, message
    node.kill()


def test_a_user_has_only_its_own_rights_on_every_node(site):
    nodes, topic = site.cluster, "console-rights"
    admin, nobody = Console.of(nodes[0]), Console.of(nodes[0], "nobody")
    admin.values("topic", "create", topic, "--partitions=3")
    for partition in range(3):
        admin.values("produce", topic, f"--partition={partition}", input="hidden\n")
    admin.values("schema", "register", f"{topic}-value", "-", "--format=avro", input='"string"')
    expect((nobody.topics(), nobody.values("schema", "list")), ([], [[]]), "lists without rights")
    for args in (
        ("topic", "delete", topic),
        ("consume", topic),
        ("produce", topic),
        ("schema", "show", f"{topic}-value"),
        ("config", "get", "broker", "2"),
        ("acl", "add", "--principal=nobody", "--operation=all", "--cluster"),
        ("user", "list"),
        ("cluster", "drain", "2"),
    ):
        nobody.failure(*args, input="x\n")
    assert "hidden" not in nobody.web.get(export_path("consume", topic)).error(422)
    jobs = [job["args"][0] for job in nobody.jobs()]
    expect(jobs, ["cluster", "acl", "produce", "topic"], "the user's own jobs")
    nobody.web.delete(f"/api/jobs/{admin.jobs()[0]['id']}").error(404)

    nodes[0].allow("frank", "--operation", "read", "--topic", topic)
    frank = Console.of(nodes[0], "frank")
    eventually(lambda: frank.lines("consume", topic)[-1], {"exit": 0}, "a granted right")
    expect(len(frank.values("consume", topic)), 3, "the records of three leaders")
    for partition in range(3):
        frank.failure("produce", topic, f"--partition={partition}", input="x\n")
    for node in nodes:
        node.await_log("audit: denied", '"User:frank"', "api=Produce", topic)
    expect(Console(Web(nodes[1].console.port, None, admin.web.headers)).principal(), None, "node 2")


def test_read_only_and_no_exports(site):
    settings = {"console.read.only": "true", "console.export.enable": "false"}
    node = site.node("console-read-only", settings)
    node.cli("topic", "create", "t")
    node.cli("produce", "t", input="kept\n")
    console = Console.of(node)
    session = console.web.get("/api/session").ok()
    expect((session["read_only"], session["may_export"]), (True, False), "the switches")
    for args in (
        ("topic", "delete", "t"),
        ("topic", "delete-records", "--before=1", "--", "--dry-run"),
        ("topic", "delete-records", "t", "--before=1"),
        ("produce", "t"),
        ("schema", "level", "--set=NONE"),
        ("config", "set", "topic", "t", "retention.ms=1"),
    ):
        assert "console.read.only" in console.post(*args, input="x\n").error(40301), args
    console.values("topic", "delete-records", "t", "--before=1", "--dry-run")
    assert "console.export.enable" in console.web.get(export_path("consume", "t")).error(40301)
    expect([one["value"] for one in console.values("consume", "t")], ["kept"], "the records")
    expect(console.jobs(), [], "the jobs")


def test_refused_commands_and_flags(site):
    node = site.plain
    console, file = Console.of(node), str(node.file)
    for args, named in (
        ((), "does not run"),
        (("start",), "start"),
        (("run-services",), "run-services"),
        (("config", "check"), "config check"),
        (("topic", "list", f"--bootstrap={node.bootstrap}"), "--bootstrap"),
        (("topic", "list", f"--command-config={file}"), "--command-config"),
        (("topic", "list", "-o", "text"), "--output"),
        (("schema", "list", f"--registry={node.registry.url}"), "--registry"),
        (("schema", "register", "s", file), "`-`"),
        (("user", "add", "u", f"--password-file={file}"), "`-`"),
        (("connect", "list", f"--workers={node.registry.url}"), "--workers"),
        (("consume", "t", "--csv"), "/api/export"),
    ):
        message = console.post(*args).error(400)
        assert named in message, (args, message)
    for body, code in (
        ({}, 400),
        ({"args": [1]}, 400),
        (LIST | {"bootstrap": "a"}, 400),
        ({"args": ["x" * 300_000]}, 413),
    ):
        console.web.post("/api/command", body).error(code)
    for path in ("/api/export", export_path("topic", "list"), export_path("topic", "create", "x")):
        console.web.get(path).error(400)


class Worker(http.server.BaseHTTPRequestHandler):
    """A Connect worker without connectors, which requires a login and notes it."""

    def do_GET(self):
        login = self.headers["Authorization"]
        self.server.logins.append(login)
        self.send_response(401 if not login else 200 if "/connectors?" in self.path else 404)
        self.send_header("WWW-Authenticate", "Basic")
        body = b"{}" if "/connectors?" in self.path else b'{"error_code": 404}'
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_DELETE = do_GET

    def log_message(self, *_):
        pass


def test_secrets_are_never_sent_and_connect_needs_rights(site):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Worker) as worker:
        worker.logins = []
        threading.Thread(target=worker.serve_forever, daemon=True).start()
        url = f"http://u:pepper@127.0.0.1:{worker.server_port}"
        settings = {"console.connect.clusters": f"main={url}", "ssl.key.password": "pepper"}
        node = site.node("console-secrets", settings, is_secured=True)
        admin, alice = Console.of(node), Console.of(node, "alice")
        listing = ("connect", "list", "--cluster=main")
        deletion = ("connect", "delete", "--cluster=main", "--yes", "x")
        assert "DESCRIBE_CONFIGS" in alice.failure(*listing)
        node.await_log("audit: denied", '"User:alice"', "api=Console")
        node.allow("alice", "--operation", "describe-configs", "--cluster")
        assert "ALTER" in alice.failure(*deletion)
        assert "console.connect.clusters" in admin.failure("connect", "list", "--cluster=other")
        expect(worker.logins, [], "the requests of refused commands")
        sent = [alice.values(*listing), admin.failure(*deletion)]
        expect(set(worker.logins) - {None}, {"Basic dTpwZXBwZXI="}, "the worker's logins")
        node.await_log("audit: changed", '"User:admin"', "api=Console", "Connect cluster main")
        worker.shutdown()
    sent.append(admin.failure(*listing))
    sent.append(admin.lines("config", "set", "broker", "1", "ssl.key.password=pepper"))
    sent += [admin.values("config", "get", "broker", "1", "--all", "--details"), admin.jobs()]
    session = admin.web.get("/api/session").ok()
    expect(session["connect"], ["main"], "the Connect clusters")
    text = json.dumps([sent, session])
    assert "console.connect.clusters" in text and "sasl.jaas.config" in text
    for secret in ("pepper", *PASSWORDS.values()):
        assert secret not in text and secret not in node.logged(), secret


def test_dev_prints_the_url_and_survives_a_taken_port(site):
    node = site.secure_dev_node("console-dev", "console", "services.ports.optional=true")
    address = f"127.0.0.1:{node.ports['console']}"
    with socket.create_server(("127.0.0.1", node.ports["console"])):
        node.start()
        node.await_log("WARN", "the console cannot be served on")
    node.kill()
    node.start()
    node.await_log(f"Console: https://{address}")
    tls = site.tls()
    tls.load_verify_locations(node.data / "security/ca.pem")
    web = Web(node.ports["console"], tls)
    web.post("/api/command", LIST).error(40101)
    login = {"user": "admin", "password": (node.data / "security/password").read_text().strip()}
    console = Console.log_in(web, login)
    expect(console.topics(), [], "the topics")
    expect(console.web.get("/api/session").ok()["connect"], ["dev"], "the Connect clusters")
    node.kill()
    refused = "--set=console.connect.clusters=a=http://u:pepper@127.0.0.1:1"
    command = [*node.broker.command(), *node.broker.flags, refused]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TOOL_S)
    assert "process list" in done.stderr and "pepper" not in done.stderr, done
