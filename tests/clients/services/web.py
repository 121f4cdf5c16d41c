"""An HTTP client of one service, as one user."""

import base64
import dataclasses
import http.client
import json
import ssl

from tests.clients.suite.report import expect

TIMEOUT_S = 60


@dataclasses.dataclass
class Response:
    request: str
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self):
        return json.loads(self.body) if self.body else None

    def ok(self, status=200):
        """The JSON of a response that must have this status."""
        expect(self.status, status, f"{self.request}, with {self.body[:300]}")
        return self.json

    def error(self, code):
        """The message of a response that must be the error `code`, such as 40401 or 415."""
        expect(self.ok(int(str(code)[:3]))["error_code"], code, f"{self.request}: {self.body}")
        return self.json["message"]


@dataclasses.dataclass(frozen=True)
class Web:
    """Each request has a connection of its own, so threads may share the client."""

    port: int
    tls: ssl.SSLContext | None = None
    headers: tuple[tuple[str, str], ...] = ()

    @property
    def url(self):
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.port}"

    def with_headers(self, headers):
        return dataclasses.replace(self, headers=tuple((dict(self.headers) | headers).items()))

    def with_password(self, user, password):
        pair = base64.b64encode(f"{user}:{password}".encode()).decode()
        return self.with_headers({"Authorization": f"Basic {pair}"})

    def connect(self, **options):
        """A connection for streams. Its requests must carry `dict(self.headers)`."""
        options = {"timeout": TIMEOUT_S} | options
        if self.tls:
            return http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls, **options)
        return http.client.HTTPConnection("127.0.0.1", self.port, **options)

    def request(self, method, path, body=None, content_type="application/json", headers=None):
        """`body` is bytes or text, which are sent unchanged, or a value that is sent as JSON."""
        if not isinstance(body, bytes | str | None):
            body = json.dumps(body)
        sent = {"Content-Type": content_type} if body is not None and content_type else {}
        connection = self.connect()
        try:
            body = body.encode() if isinstance(body, str) else body
            connection.request(method, path, body, sent | dict(self.headers) | (headers or {}))
            response = connection.getresponse()
            return Response(f"{method} {path}", response.status, response.headers, response.read())
        finally:
            connection.close()

    def get(self, path, **options):
        return self.request("GET", path, **options)

    def post(self, path, body=None, **options):
        return self.request("POST", path, body, **options)

    def put(self, path, body=None, **options):
        return self.request("PUT", path, body, **options)

    def delete(self, path, **options):
        return self.request("DELETE", path, **options)
