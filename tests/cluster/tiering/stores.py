"""MinIO, and a proxy in front of it. Both run only in a private network namespace."""

import contextlib
import fcntl
import functools
import json
import os
import re
import secrets
import shutil
import socket
import socketserver
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from installer import Installer

from tests.clients.python.protocol import Unsupported

from .. import CACHE
from ..admin import PATIENCE_S, require, until
from ..machine import need_private_namespaces
from ..nodes import Node, Settings

BUCKET, PREFIX = "logs", "site"
URL, ENDPOINT = "remote.log.storage.url", "remote.log.storage.endpoint"
KEY, SECRET = secrets.token_hex(10), secrets.token_hex(20)
# Without the user's own keys and proxies.
ENVIRONMENT = {name: value for name, value in os.environ.items()
               if not re.search("^AWS_|^MINIO_|_PROXY$", name.upper())} | {
    "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_EC2_METADATA_DISABLED": "true"}
CURL = ["curl", "--disable", "--no-progress-meter", "--fail", "--noproxy", "*",
        "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY}:{SECRET}",
        "--header", "x-amz-content-sha256:UNSIGNED-PAYLOAD"]
PIPE_BYTES, BURST_S = 1 << 20, 0.01


@functools.cache
def install_minio() -> Path:
    if not shutil.which("micromamba"):
        raise Unsupported("needs micromamba, which installs MinIO from conda-forge")
    return Installer(CACHE / "stack").conda("minio-server") / "bin/minio"


class Minio(Node):
    kind = "minio"

    def __init__(self, directory: Path) -> None:
        need_private_namespaces()
        self.binary = install_minio()
        super().__init__(1, directory)
        self.environment = ENVIRONMENT | {
            "HOME": str(directory), "MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET,
            "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off"}

    def command(self) -> list[str]:
        return [str(self.binary), "server", "--address", self.address, str(self.data)]

    def is_ready(self) -> bool:
        return "API: http" in self.output()

    def request(self, path: str, body: bytes | None = None) -> bytes:
        """A GET, or a PUT of `body`."""
        put = [] if body is None else [
            "--request", "PUT", "--header", "Content-Type: text/plain", "--data-binary", "@-"]

        def attempt() -> bytes:
            done = subprocess.run([*CURL, *put, f"http://{self.address}/{path}"], input=body,
                                  capture_output=True, check=False, timeout=PATIENCE_S)
            require(done.returncode == 0, f"{path}: {done.stderr!r}")
            return done.stdout

        return until(attempt)

    def create(self, bucket: str = BUCKET) -> None:
        self.request(bucket, b"")

    def allow_unsigned(self) -> None:
        """For a proxy that removes signed headers."""
        rule = {"Effect": "Allow", "Principal": "*", "Action": "s3:*",
                "Resource": [f"arn:aws:s3:::{BUCKET}", f"arn:aws:s3:::{BUCKET}/*"]}
        self.request(f"{BUCKET}?policy=",
                     json.dumps({"Version": "2012-10-17", "Statement": [rule]}).encode())

    def objects(self, topic_id: str) -> list[str]:
        """The paths of a topic's objects of batches."""
        found = self.data.glob(f"{BUCKET}/*/{topic_id}/*/*.log")
        return sorted(str(one.relative_to(self.data)) for one in found)

    def access(self, prefix: str = PREFIX) -> Settings:
        return {URL: f"s3://{BUCKET}/{prefix}", ENDPOINT: f"http://{self.address}"}

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        self.kill()
        yield
        self.start()


class Proxy(socketserver.ThreadingTCPServer):
    """Lists and delays requests, removes the headers in `dropped`, and gives no response to a
    request whose first line matches `stalled`. All responses share `bytes_per_s`."""

    daemon_threads, request_queue_size = True, 256

    def __init__(self, store: Minio) -> None:
        super().__init__((store.host, 0), Forwarder)
        self.store, self.url = store, f"http://{store.host}:{self.server_address[1]}"
        self.requests: list[str] = []
        self.delay_s = 0.0
        self.bytes_per_s: float | None = None
        self.free_at, self.link = 0.0, threading.Lock()
        self.dropped: tuple[bytes, ...] = ()
        self.stalled: str | None = None
        self.has_stalled = threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()

    def carry(self, size: int) -> None:
        """Waits until the link has carried so many further bytes."""
        if rate := self.bytes_per_s:
            with self.link:
                due = self.free_at = max(self.free_at, time.monotonic() - BURST_S) + size / rate
            time.sleep(max(due - time.monotonic(), 0))

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Forwarder(socketserver.StreamRequestHandler):
    server: Proxy
    disable_nagle_algorithm = True

    def handle(self) -> None:
        address = (self.server.store.host, self.server.store.port)
        with contextlib.suppress(OSError), socket.create_connection(address) as upstream:
            upstream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            responses = threading.Thread(target=self.respond, args=(upstream,), daemon=True)
            responses.start()
            with contextlib.suppress(OSError):
                while line := self.rfile.readline():
                    self.forward(line, upstream)
            with contextlib.suppress(OSError):
                upstream.shutdown(socket.SHUT_RDWR)
            responses.join()

    def forward(self, line: bytes, upstream: socket.socket) -> None:
        proxy, head, length = self.server, line, 0
        while (header := self.rfile.readline()).strip():
            name, _, value = header.lower().partition(b":")
            length = int(value) if name == b"content-length" else length
            head += b"" if name in proxy.dropped else header
        body = self.rfile.read(length)
        proxy.requests.append(line.decode())
        if (stalled := proxy.stalled) and re.search(stalled, line.decode()):
            proxy.has_stalled.set()
            return
        time.sleep(proxy.delay_s)
        upstream.sendall(head + b"\r\n" + body)

    def respond(self, upstream: socket.socket) -> None:
        """The bytes stay in the kernel, so that copying them limits no download."""
        reading, writing = os.pipe()
        fcntl.fcntl(writing, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        with contextlib.suppress(OSError):
            while left := os.splice(upstream.fileno(), writing, PIPE_BYTES):
                self.server.carry(left)
                while left:
                    left -= os.splice(reading, self.connection.fileno(), left)
        with contextlib.suppress(OSError):
            self.connection.shutdown(socket.SHUT_RDWR)
        os.close(reading)
        os.close(writing)
