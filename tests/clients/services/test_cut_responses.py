"""Streamed responses over HTTP/1.0, which has no chunks, and which nginx speaks by default."""

import contextlib
import http.client
import json
import os
import signal
import socket
import ssl

from tests.clients.services.console_support import Console, export_path
from tests.clients.services.web import TIMEOUT_S, Web
from tests.clients.suite.report import expect

RECORDS = 3000
WHOLE, FAILING = export_path("consume", "t"), export_path("consume", "t", "--decode=value")


@contextlib.contextmanager
def request(web, path, body="", accept="*/*"):
    """A response whose body is unread. Like nginx, this client demands no close_notify."""
    plain = socket.create_connection(("127.0.0.1", web.port), TIMEOUT_S)
    with web.tls.wrap_socket(plain, server_hostname="127.0.0.1") if web.tls else plain as stream:
        head = f"{'POST' if body else 'GET'} {path} HTTP/1.0\r\nAccept: {accept}\r\n"
        head += f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
        stream.sendall(f"{head}\r\n{body}".encode())
        with http.client.HTTPResponse(stream) as response:
            response.begin()
            expect((response.status, response.length), (200, None), path)
            yield response


def outcome(response):
    try:
        return len(response.read().splitlines())
    except (ConnectionResetError, ssl.SSLError):
        return "cut"


def filled_node(site, has_tls):
    """A node and its console. The last record of its topic cannot be decoded."""
    settings = has_tls and {
        "console.security.protocol": "SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": site.pki.issue("cut", "/CN=broker", "ca"),
    }
    node = site.node("cut-tls" if has_tls else "cut", settings)
    console = Console(Web(node.ports["console"], site.tls() if has_tls else None))
    console.values("topic", "create", "t", "--partitions=1")
    console.values("schema", "register", "t-value", "-", "--format=avro", input='"string"')
    console.values("produce", "t", "--encode=value", input=f'"{"x" * 1000}"\n' * (RECORDS - 1))
    console.values("produce", "t", input="plain\n")
    return node, console.web


def test_a_failed_export_does_not_look_whole(site):
    for has_tls in (False, True):
        node, web = filled_node(site, has_tls)
        for path, wanted in ((WHOLE, RECORDS), (FAILING, "cut")):
            with request(web, path) as response:
                expect(outcome(response), wanted, f"{web.url}{path}")
        node.kill()


def test_no_stream_of_a_killed_process_looks_whole(site):
    node, follow = site.node("cut-killed"), ["consume", "t", "--follow"]
    node.cli("topic", "create", "t")
    with (
        request(node.console, export_path(*follow)) as export,
        request(node.console, "/api/command", json.dumps({"args": follow})) as command,
        request(node.rest, "/topics/t/records", accept="text/event-stream") as events,
    ):
        os.kill(node.child(), signal.SIGKILL)
        expect([outcome(one) for one in (export, command, events)], ["cut"] * 3, "the streams")
