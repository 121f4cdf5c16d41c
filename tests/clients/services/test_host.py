"""The process that the services run in, and their listeners."""

import contextlib
import json
import os
import pathlib
import re
import resource
import signal
import socket
import ssl
import subprocess
import threading

from confluent_kafka import Producer

from tests.clients.security import identity
from tests.clients.security.secured import MODULES, OAUTH, jaas
from tests.clients.services.nodes import AUTHORIZER, PASSWORDS, sasl_settings
from tests.clients.services.web import Web
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOOL_S, checked

JSON_V2 = "application/vnd.kafka.json.v2+json"
SCHEMA = {"schema": '"string"'}


def kill_child(node):
    """Returns when another child serves."""
    node.registry.get("/subjects").ok()
    killed = node.child()
    os.kill(killed, signal.SIGKILL)
    eventually(lambda: node.child() not in (None, killed), True, "a new child")
    node.registry.get("/subjects").ok()


def is_running(pid):
    with contextlib.suppress(OSError):
        return bool(pathlib.Path(f"/proc/{pid}/cmdline").read_bytes())
    return False


def test_a_killed_child_disturbs_no_kafka_client(site):
    node = site.node("killed", {"log.format": "json", "services.memory.bytes": "2GiB"})
    expect((node.child(), node.metric("corelog_services_running")), (None, 0), "an unused child")
    id = node.registry.post("/subjects/kept-value/versions", SCHEMA).ok()["id"]
    node.cli("topic", "create", "load")
    errors, delivered, done = [], [], threading.Event()
    strict = {"error_cb": errors.append, "retries": 0, "log_level": 0}
    producer = Producer(node.kafka_config() | strict)

    def produce():
        while not done.is_set():
            producer.produce("load", b"x", on_delivery=lambda error, _: delivered.append(error))
            producer.flush()

    load = threading.Thread(target=produce, daemon=True)
    load.start()
    try:
        for _ in range(5):
            before = len(delivered)
            kill_child(node)
            eventually(lambda least=before: len(delivered) > least, True, "deliveries")
    finally:
        done.set()
        load.join()
    expect((errors, set(delivered)), ([], {None}), "the producer's errors")
    expect(node.registry.get(f"/schemas/ids/{id}").ok()["schema"], '"string"', "the schema")
    expect(node.metric("corelog_services_restarts_total"), 5, "restarts")
    eventually(lambda: node.metric("corelog_services_running"), 1, "the running child")
    assert "has ended 5 times" in node.attempt("cluster", "status").stdout
    node.registry.get("/subjects", headers={"Host": "other.test"}).error(40301)
    node.await_log('"logger":"corelog.http"', "denied an HTTP request")
    lines = [line for line in node.logged().splitlines() if not line.startswith("corelog ready")]
    assert any("SIGKILL" in json.loads(line).get("cause", "") for line in lines), lines
    child = node.child()
    assert 2 << 30 <= resource.prlimit(child, resource.RLIMIT_DATA)[0] < 3 << 30
    expect(os.sched_getaffinity(child), os.sched_getaffinity(0), "the child's cores")
    node.kill()
    eventually(lambda: is_running(child), False, "the child of a killed broker")


def test_the_child_has_no_descriptor_of_the_broker(site):
    node = site.node("descriptors")
    node.registry.get("/subjects").ok()

    def descriptors(pid):
        found = set()
        for link in pathlib.Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                found.add(os.readlink(link))
        return found - {"anon_inode:[eventpoll]", "anon_inode:[eventfd]"}

    child = node.child()
    shared = descriptors(child) & descriptors(node.broker.process.pid) - {str(node.log.resolve())}
    expect([name[:7] for name in shared], ["socket:"] * 3, f"the listeners in {shared}")
    os.kill(child, signal.SIGHUP)
    node.rest.get("/topics").ok()
    expect(node.child(), child, "the child after SIGHUP")
    node.broker.stop()
    assert not is_running(child) and "ERROR" not in node.logged(), node.logged()


def test_taken_ports(site):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        settings = {"rest.listener": f"127.0.0.1:{taken.getsockname()[1]}"}
        node = site.node("taken", settings, starts=False)
        done = subprocess.run(node.broker.command(), capture_output=True, text=True, timeout=TOOL_S)
        assert done.returncode == 1 and "set rest.listener to off" in done.stderr, done
        any_port = {"schema.registry.listener": "localhost:0", "services.ports.optional": "true"}
        node.configure(settings | any_port)
        node.start()
        node.await_log("WARN", "the REST proxy cannot be served on")
    port = re.search(r"the schema registry is at http://127.0.0.1:(\d+)", node.logged())[1]
    expect(Web(int(port)).get("/subjects").ok(), [], "the subjects")


def test_hosts_and_origins(site):
    allowed = {"services.allowed.hosts": "*.a.test", "services.allowed.origins": "https://b.test"}
    node = site.node("origins", allowed)
    for web, path in ((node.registry, "/subjects"), (node.rest, "/topics")):
        for headers in ({"Host": "localhost:1"}, {"Host": "x.a.test"}, {"Origin": web.url}):
            web.get(path, headers=headers).ok()
        for name, value in (("Host", "b.test"), ("Origin", "https://c.test")):
            message = web.get(path, headers={name: value}).error(40301)
            assert f"services.allowed.{name.lower()}s" in message, message
        page = web.with_headers({"Origin": "https://b.test"})
        expect(page.get(path).headers["Access-Control-Allow-Origin"], "https://b.test", "CORS")
        preflight = page.request("OPTIONS", path, headers={"Access-Control-Request-Method": "PUT"})
        expect(preflight.headers["Access-Control-Allow-Methods"], "PUT", "a preflight")


def test_passwords_and_the_audit_log(site):
    node = site.secured
    node.cli("user", "add", "salted", env=os.environ | {"CORELOG_NEW_PASSWORD": "pepper"})
    node.cli("topic", "create", "hidden")
    node.registry.post("/subjects/hidden-value/versions", SCHEMA).ok()
    for service, path in (("registry", "/subjects"), ("rest", "/topics")):
        web = node.web(service, user=None)
        malformed = web.with_headers({"Authorization": "Basic !"})
        for wrong in (web, malformed, web.with_password("alice", PASSWORDS["bob"])):
            response = wrong.get(path)
            response.error(40101)
            assert response.headers["WWW-Authenticate"].startswith("Basic "), response.headers
        for right in (node.web(service, "nobody"), web.with_password("salted", "pepper")):
            expect(right.get(path).ok(), [], f"{path} without rights")
    path, alice = "/subjects/host-audit-value/versions", node.web("registry", "alice")
    alice.post(path, SCHEMA).error(40301)
    node.await_log("audit: denied", '"User:alice"', "host=127.0.0.1", 'resource="host-audit"')
    node.allow("alice", "--operation", "write", "--topic", "host-audit")
    alice.post(path, SCHEMA).ok()
    node.await_log("audit: changed", '"User:alice"', "api=SchemaRegistry", "host-audit-value")
    node.cli("acl", "remove", "--topic", "host-audit", "--yes")
    eventually(lambda: alice.post(path, SCHEMA).status, 403, "a removed right")
    assert not any(password in node.logged() for password in PASSWORDS.values())


def test_a_kept_connection_logs_in_with_each_request(site):
    connection = site.secured.registry.connect()
    with contextlib.closing(connection):
        for user, status in (("admin", 200), (None, 401), ("nobody", 403), ("admin", 200)):
            headers = dict(site.secured.web("registry", user).headers)
            headers["Content-Type"] = "application/json"
            connection.request("PUT", "/config/host-kept", b'{"compatibility": "NONE"}', headers)
            response = connection.getresponse()
            expect((response.status, bool(response.read())), (status, True), f"the user {user}")
            if status != 403:
                expect(response.will_close, status == 401, "the end after an unread body")
        sockets = set()
        for user, status in (("admin", 200), (None, 401), ("nobody", 403), ("admin", 200)):
            headers = dict(site.secured.web("registry", user).headers)
            connection.request("GET", "/config/host-kept", headers=headers)
            response = connection.getresponse()
            expect((response.status, bool(response.read())), (status, True), f"the user {user}")
            sockets.add(connection.sock.getsockname())
        expect(len(sockets), 1, "connections")


def serial_number(web):
    with socket.create_connection(("127.0.0.1", web.port)) as plain:
        with web.tls.wrap_socket(plain, server_hostname="localhost") as secured:
            return secured.getpeercert()["serialNumber"]


def test_tls_with_certificates_and_tokens(site):
    """The proxy is secured like the Kafka listener. The registry has settings of its own."""
    pki = site.pki
    provider, keystore = identity.IdentityProvider(pki), pki.issue("host", "/CN=broker", "ca")
    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": pki.ca}
    oauth = "listener.name.client.oauthbearer.sasl"
    settings = sasl_settings("client") | trust | {
        "listener.security.protocol.map": "CLIENT:SASL_SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": keystore,
        "ssl.principal.mapping.rules": "RULE:^CN=(.*?),OU=Apps.*$/$1/L,DEFAULT",
        "sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
        f"{oauth}.jaas.config": jaas(OAUTH, unsecuredLoginStringClaim_sub="unused", **trust),
        f"{oauth}.server.callback.handler.class":
            f"{MODULES}.oauthbearer.OAuthBearerValidatorCallbackHandler",
        "sasl.oauthbearer.jwks.endpoint.url": provider.url,
        "sasl.oauthbearer.expected.issuer": identity.ISSUER,
        "sasl.oauthbearer.expected.audience": identity.AUDIENCE,
        "authorizer.class.name": AUTHORIZER,
        "schema.registry.security.protocol": "SSL",
        "listener.name.registry.ssl.client.auth": "required",
    }
    node = site.node("tls", settings)
    rest = Web(node.ports["rest"], site.tls())
    registry = Web(node.ports["registry"], site.tls(pki.client))
    rest.with_password("admin", PASSWORDS["admin"]).get("/topics").ok()
    for token, code in ((provider.token(), 40301), (provider.token("foreign-signing"), 40101)):
        rest.with_headers({"Authorization": f"Bearer {token}"}).get("/topics/t").error(code)
    node.await_log("audit: denied", '"User:bearer"')
    expect(len(rest.get("/topics").headers.get_all("WWW-Authenticate")), 2, "Basic and Bearer")
    registry.post("/subjects/t-value/versions", SCHEMA).error(40301)
    node.await_log("audit: denied", '"User:certified"')
    assert "certificate" in Web(registry.port, site.tls()).get("/subjects").error(40301)
    for certificate in (pki.foreign, pki.expired):
        with contextlib.suppress(ssl.SSLError, ConnectionError):
            response = Web(registry.port, site.tls(certificate)).get("/subjects")
            raise AssertionError(f"{certificate} is accepted: {response}")

    first = serial_number(rest)
    pki.issue("host", "/CN=broker", "ca")
    for web in (rest, registry):
        eventually(lambda it=web: serial_number(it) != first, True, "the renewed certificate")
    renewed, child = serial_number(rest), node.child()
    pathlib.Path(keystore).write_text("damaged")
    os.kill(child, signal.SIGKILL)
    eventually(lambda: node.child() not in (None, child), True, "a new child")
    expect(serial_number(rest), renewed, "the certificate after a restart with a damaged file")


def test_the_client_file_of_a_secure_dev_node_reaches_the_registry(site):
    node = site.secure_dev_node("dev-secure", "registry")
    node.start()
    file = node.data / "security/client.properties"
    listed = checked([site.corelog, "schema", "list", "-o", "json", "--command-config", file])
    expect(json.loads(listed), [], "the subjects")


def test_slow_clients_lock_out_nobody(site):
    """256 MiB allow 512 connections."""
    node = site.node("slow", {"services.memory.bytes": "256MiB"})
    address = ("127.0.0.1", node.ports["registry"])
    head = b"POST /subjects/s/versions HTTP/1.1\r\nHost: localhost\r\n"
    upload = head + b"Content-Type: application/json\r\nContent-Length: 1000000\r\n\r\n{"
    with contextlib.ExitStack() as stack:
        for sent in (b"", head, upload):
            for _ in range(200 if sent != upload else 530):
                client = stack.enter_context(socket.create_connection(address))
                client.sendall(sent)
        node.registry.post("/subjects/s/versions", SCHEMA).ok()
        node.await_log("closed an HTTP connection", "512 connections are open")
    node.registry.post("/subjects/s/versions", b" " * (64 << 20)).ok(413)
    expect(node.registry.get("/subjects", headers={"A": "b" * 200_000}).status, 431, "a long head")
    expect(node.metric("corelog_services_restarts_total"), 0, "restarts")


def test_a_stream_is_answered_while_it_is_sent(site):
    """As curl does, the client waits for `100 Continue`."""
    node = site.plain
    node.cli("topic", "create", "host-stream")
    cluster = node.rest.get("/v3/clusters").ok()["data"][0]["cluster_id"]
    head = (
        f"POST /v3/clusters/{cluster}/topics/host-stream/records HTTP/1.1\r\nHost: localhost\r\n"
        "Content-Type: application/json\r\nTransfer-Encoding: chunked\r\n"
        "Expect: 100-continue\r\n\r\n"
    )
    record = b'{"partition_id": 0, "value": {"type": "STRING", "data": "x"}}'
    client = socket.create_connection(("127.0.0.1", node.ports["rest"]), timeout=TOOL_S)
    with client, client.makefile("rb") as lines:
        client.sendall(head.encode())
        expect(lines.readline(), b"HTTP/1.1 100 Continue\r\n", "the first line")
        for offset in range(3):
            client.sendall(b"%x\r\n%s\r\n" % (len(record), record))
            answer = next(line for line in lines if line.startswith(b"{"))
            expect(json.loads(answer)["offset"], offset, "the answer before the next record")


def test_callers_keep_their_rights_on_other_nodes(site):
    """Each node leads one of the three partitions."""
    nodes, topic = site.cluster, "host-callers"
    nodes[0].cli("topic", "create", topic, "--partitions", "3")
    nodes[0].allow("frank", "--operation", "describe", "--topic", topic)
    body = {"records": [{"value": "x" * 1000, "partition": index} for index in range(3)]}

    def offsets(user):
        response = nodes[0].web("rest", user).post(f"/topics/{topic}", body, content_type=JSON_V2)
        return sum(one["offset"] is not None for one in response.json.get("offsets", []))

    def is_denied_by_all():
        expect(offsets("frank"), 0, "records of a caller without Write")
        line = re.compile(rf'audit: denied principal="User:frank".* api=Produce .*"{topic}"')
        return all(line.search(node.logged()) for node in nodes)

    eventually(lambda: offsets("admin"), 3, "records of a super user")
    eventually(is_denied_by_all, True, "a denial on each leader")
    nodes[0].allow("frank", "--operation", "write", "--topic", topic)
    eventually(lambda: offsets("frank"), 3, "records of a caller with Write")


def test_a_caller_has_its_quota(site):
    """The broker reads nothing of a throttled connection, so the next response is late."""
    node = site.node("quota", is_secured=True)
    node.cli("topic", "create", "t", "--partitions", "1")
    node.allow("erin", "--operation", "write", "--topic", "t")
    node.cli("quota", "set", "--user", "erin", "producer_byte_rate=1")
    body = {"records": [{"value": "x" * 100_000}]}
    erin, path = node.web("rest", "erin"), "/topics/t"
    erin.post(path, body, content_type=JSON_V2).ok()
    with contextlib.closing(erin.connect(timeout=1)) as connection:
        headers = dict(erin.headers) | {"Content-Type": JSON_V2}
        connection.request("POST", path, json.dumps(body), headers)
        node.rest.post(path, body, content_type=JSON_V2).ok()
        with contextlib.suppress(TimeoutError):
            raise AssertionError(f"beyond the quota: {connection.getresponse().read()}")
