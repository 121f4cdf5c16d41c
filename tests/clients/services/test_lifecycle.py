"""How the services start and stop, and which logins they start with."""

import contextlib
import json
import os
import re
import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor

from tests.clients.security.secured import CLUSTER_ID
from tests.clients.services.nodes import PASSWORDS, SERVICES, sasl_settings
from tests.clients.services.rest_support import Proxy, b64, media
from tests.clients.services.test_fairness import JSON, RECORD, SCHEMA, begin
from tests.clients.services.web import Web
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOOL_S, checked


def test_a_node_without_its_quorum_answers_503(site):
    nodes = [site.node(f"waiting-{id}", starts=False) for id in (1, 2)]
    voters = [f"{id}@127.0.0.1:{node.ports['controller']}" for id, node in enumerate(nodes, 1)]
    for id, node in enumerate(nodes, 1):
        node.configure({
            "node.id": id,
            "process.roles": "broker,controller",
            "controller.quorum.voters": ",".join(voters),
            "controller.listener.names": "QUORUM",
            "listeners": f"CLIENT://{node.bootstrap},QUORUM://127.0.0.1:{node.ports['controller']}",
            "listener.security.protocol.map": "CLIENT:PLAINTEXT,QUORUM:PLAINTEXT",
        })
        node.broker.format(CLUSTER_ID)
    first, second = nodes
    first.broker.launch()
    first.await_log("the console is at")
    connections = [first.web(service).connect() for service in SERVICES]
    for connection in connections:
        connection.request("GET", "/")
    for connection in connections:
        with connection.getresponse() as response:
            expect((response.status, response.will_close), (503, True), "before the quorum")
            assert "waiting for its quorum" in json.load(response)["message"]
    urls = f"{first.registry.url},{site.plain.registry.url}"
    checked([site.corelog, "schema", "list", "--registry", urls])
    child = first.child()
    second.start()
    eventually(lambda: first.registry.get("/subjects").status, 200, "with the quorum")
    expect(first.child(), child, "the child")


def test_sigterm_finishes_requests_commits_and_leaves_groups(site):
    """systemd signals both processes, and others only the broker."""
    node = site.node("terminated", {"group.initial.rebalance.delay.ms": 0})
    body = json.dumps(SCHEMA).encode()
    for signals_child in (False, True):
        proxy = Proxy(node)
        topic = proxy.topic()
        proxy.fill(topic, range(100))
        consumer = proxy.consumer(topic)
        consumer.post("/subscription", {"topics": [topic]}).ok(204)
        consumer.values(100)
        poll = f"{consumer.path}/records?timeout=60000"
        with (
            begin(node.registry, "POST", f"/subjects/{topic}/versions", JSON, len(body)) as upload,
            begin(node.rest, "GET", poll, media("json"), 0) as waiting,
            begin(node.rest, "GET", f"/topics/{topic}/records?follow", JSON, 0) as following,
        ):
            events = following.getresponse()
            for pid in [node.broker.process.pid] + [node.child()] * signals_child:
                os.kill(pid, signal.SIGTERM)
            expect(waiting.getresponse().read(), b"[]", "a waiting read")
            assert re.fullmatch(rb"id: 0:100@[\w-]{22}\n\n", events.read()), "a stream of events"
            upload.send(body)
            expect(upload.getresponse().status, 200, "a request in progress")
        expect(node.broker.process.wait(TOOL_S), 0, "the exit code")
        assert "ERROR" not in node.logged() and "the stop cuts" not in node.logged(), node.logged()
        node.start()
        group = proxy.web.get(f"{proxy.v3}/consumer-groups/{topic}").ok()
        expect(group["state"], "EMPTY", "the group")
        expect(proxy.consumer(topic).committed(topic), [100], "the committed offset")


def produce_steadily(sock):
    line = json.dumps(RECORD).encode()
    with contextlib.suppress(OSError):
        while True:
            sock.sendall(line)
            time.sleep(0.02)


def test_a_stop_loses_nothing_of_clients_that_outlast_it(site):
    node = site.node("outlasted")
    proxy = Proxy(node)
    unread, streamed = proxy.topic(), proxy.topic()
    for _ in range(6):
        proxy.produce(unread, [{"value": b64("x" * 800_000)}], "binary").ok()
    consumer = proxy.consumer(unread, "binary", consumer_request_timeout_ms=30_000)
    consumer.assign(unread)
    records = f"{proxy.v3}/topics/{streamed}/records"
    with (
        ThreadPoolExecutor() as pool,
        begin(node.rest, "GET", f"{consumer.path}/records", JSON, 0) as stalled,
        begin(node.rest, "POST", records, JSON, 1 << 30) as stream,
    ):
        stalled.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        large = stalled.getresponse()
        assert large.length > 4 << 20, f"{large.length} bytes fit into the socket's buffer"
        pool.submit(produce_steadily, stream.sock)
        responses = stream.getresponse()
        node.broker.process.terminate()
        *produced, last = map(json.loads, responses.read().splitlines())
        assert "stopping" in last["message"], last
        with socket.socket() as late:
            assert late.connect_ex(("127.0.0.1", node.ports["rest"])), "a connection is queued"
        expect(node.broker.process.wait(TOOL_S), 0, "the exit code")
    node.start()
    offsets = proxy.web.get(f"/topics/{streamed}/partitions/0/offsets").ok()
    expect(offsets["end_offset"], len(produced), "each stored record has had its response")
    assert not any(proxy.consumer(unread).committed(unread)), "unread records are committed"


def test_the_protocol_ssl_opens_no_service(site):
    pki, prefix = site.pki, "listener.name.client.ssl."
    shared = {name.replace("listener", "security.protocol"): "SSL" for name in SERVICES.values()}
    shared |= {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": pki.issue("closed", "/CN=broker", "ca"),
        "authorizer.class.name": None,
    }
    mutual = {
        f"{prefix}client.auth": "required",
        f"{prefix}truststore.type": "PEM",
        f"{prefix}truststore.location": pki.ca,
    }
    users = sasl_settings("client")
    paths = {"registry": "/subjects", "rest": "/topics", "console": "/api/jobs"}
    for protocol, own, code in (("SSL", mutual, 40301), ("SASL_SSL", users, 40101)):
        settings = own | shared | {"listener.security.protocol.map": f"CLIENT:{protocol}"}
        node = site.node(f"closed-{protocol}", settings)
        for service, path in paths.items():
            Web(node.ports[service], site.tls()).get(path).error(code)
            known = Web(node.ports[service], site.tls(pki.client))
            known.with_password("admin", PASSWORDS["admin"]).get(path).ok()
        expect("demands a login" in node.logged(), protocol == "SASL_SSL", "the warning")
        node.kill()
