"""One user cannot stop the others, and bodies come as people save them."""

import contextlib
import gzip
import json
import select
import zlib

from tests.clients.services.rest_support import Proxy, media
from tests.clients.suite.report import expect

JSON = "application/json"
SCHEMA = {"schema": '"string"'}
RECORD = {"value": {"type": "JSON", "data": 1}}


def begin(web, method, path, content_type, length, **options):
    """A connection that has sent the head of a request."""
    connection = web.connect(**options)
    connection.putrequest(method, path)
    for name, value in (*web.headers, ("Content-Type", content_type), ("Content-Length", length)):
        connection.putheader(name, value)
    connection.endheaders()
    return contextlib.closing(connection)


def test_rights_come_before_the_body(site):
    node = site.secured
    records = f"{Proxy(node).v3}/topics/unread/records"
    for service, user, method, path, content_type, code in (
        ("registry", "nobody", "POST", "/subjects/unread-value/versions", JSON, 40301),
        ("registry", "nobody", "POST", "/subjects/unread-value", JSON, 40301),
        ("registry", "nobody", "POST", "/compatibility/subjects/unread/versions", JSON, 40301),
        ("registry", "nobody", "PUT", "/config", JSON, 40301),
        ("registry", "nobody", "PUT", "/mode/unread-value", JSON, 40301),
        ("rest", "nobody", "POST", "/topics/unread", media("json"), 40301),
        ("rest", "nobody", "POST", f"{records}:batch", JSON, 40301),
        ("console", None, "POST", "/api/command", JSON, 40101),
    ):
        web = node.web(service, user)
        with begin(web, method, path, content_type, 3 << 20) as connection:
            expect(json.load(connection.getresponse())["error_code"], code, path)
    node.await_log("audit: denied", '"User:nobody"', "api=RestProxy", 'resource="unread"')
    web, unfinished = node.web("rest", "nobody"), b'{"value": ' + b" " * 100_000
    for path, content_type in ((records, JSON), ("/topics/unread", media("json"))):
        with contextlib.closing(web.connect()) as connection:
            headers = dict(web.headers) | {"Content-Type": content_type}
            connection.request("POST", path, iter([unfinished]), headers)
            expect(json.load(connection.getresponse())["error_code"], 40301, f"chunks to {path}")


def test_slow_uploads_use_up_only_their_own_share(site):
    """A user has 64 MiB. Each upload holds 16 MiB, so the fifth is refused."""
    node = site.node("uploads", {"services.memory.bytes": "256MiB"})
    proxy = Proxy(node)
    topic, large = proxy.topic(), [{"value": "x" * 500_000}]
    request = (node.rest, "POST", f"/topics/{topic}", media("json"), 16 << 20)
    with contextlib.ExitStack() as stack:
        uploads = [begin(*request, source_address=("127.0.0.2", 0)) for _ in range(5)]
        *held, refused = map(stack.enter_context, uploads)
        for upload in held:
            upload.send(b" " * ((16 << 20) - 1000))
        refused.send(b" " * 200_000)
        sockets = [upload.sock for upload in (*held, refused)]
        while not (answered := select.select(sockets, [], [], 1)[0]):
            for one in sockets:
                one.sendall(b" ")
        expect(answered[0].recv(12), b"HTTP/1.1 503", "an upload beyond the share")
        expect(proxy.produce(topic, large).ok()["offsets"][0]["offset"], 0, "another address")
        node.await_log("refused an HTTP request", "User:ANONYMOUS at 127.0.0.2")


def test_a_byte_order_mark_is_dropped_and_compression_is_named(site):
    node, proxy = site.plain, Proxy(site.plain)
    topic = proxy.topic()
    records = f"{proxy.v3}/topics/{topic}/records"
    for web, path, content_type, value, success in (
        (node.registry, f"/subjects/{topic}-key/versions", JSON, SCHEMA, '"id"'),
        (node.rest, f"/topics/{topic}", media("json"), {"records": [{"value": 1}]}, '"error":null'),
        (node.rest, records, JSON, RECORD, '"offset"'),
        (node.rest, f"{records}:batch", JSON, {"entries": [RECORD | {"id": "a"}]}, '"offset"'),
        (node.rest, f"/consumers/{topic}", JSON, {}, '"base_uri"'),
    ):
        text = json.dumps(value) + "\r\n"
        for body, coding, is_read, expected in (
            (text.encode("utf-8-sig"), "identity", True, success),
            (gzip.compress(text.encode()), "gzip", False, "gzip"),
            (zlib.compress(text.encode()), "deflate", False, "deflate"),
            (text.encode("utf-16"), "identity", False, "UTF-16"),
        ):
            for sent in (body, (bytes([byte]) for byte in body)):
                with contextlib.closing(web.connect()) as connection:
                    headers = {"Content-Type": content_type, "Content-Encoding": coding}
                    connection.request("POST", path, sent, headers)
                    response = connection.getresponse()
                    said = response.read().decode()
                assert response.status in ((200, 207) if is_read else (415,)), (path, said)
                assert expected in said, (path, said)
