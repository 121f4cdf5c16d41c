"""A bucket that takes uploads at almost no cost, as a store on other machines does.

    sink.py HOST PORT

It runs only while a core is idle, and uses no disk. An object of batches stays in the kernel,
uncopied, until the broker has read it back. After that only listings have it, and a read fails.
It checks no signature, and knows only the requests of a broker that uploads.
"""

import fcntl
import os
import re
import sys
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from threading import Lock
from urllib.parse import parse_qsl, unquote

PIPE_BYTES = 1 << 20
READY = "the sink is ready"
MODIFIED = "2020-01-01T00:00:00Z"


@dataclass
class Stored:
    size: int
    tag: str
    # The first bytes, and then the pipes with the others. Both go when an upload is read back.
    head: bytes | None
    pipes: list[int]

    def take(self) -> tuple[bytes | None, list[int]]:
        found = self.head, self.pipes
        if self.pipes:
            self.head, self.pipes = None, []
        return found


objects: dict[str, Stored] = {}
lock, tags = Lock(), count()


def fill_pipes(source: int, left: int) -> list[int]:
    """Returns their ends for reading."""
    pipes = []
    while left:
        reading, writing = os.pipe()
        pipes.append(reading)
        fcntl.fcntl(writing, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        with open(writing, "wb"), suppress(BlockingIOError):
            while left:
                moved = os.splice(source, writing, left, flags=os.SPLICE_F_NONBLOCK)
                if not moved:
                    raise ConnectionError("an upload has ended early")
                left -= moved
    return pipes


def listing(query: dict[str, str]) -> str:
    prefix, after = query.get("prefix", ""), query.get("start-after", "")
    with lock:
        sizes = {key: one.size for key, one in sorted(objects.items())
                 if key.startswith(prefix) and key > after}
    entries = []
    for key, size in sizes.items():
        if "delimiter" in query and (end := key.find("/", len(prefix))) >= 0:
            entries.append(f"<CommonPrefixes><Prefix>{key[:end + 1]}</Prefix></CommonPrefixes>")
        else:
            entries.append(f"<Contents><Key>{key}</Key><Size>{size}</Size>"
                           f"<LastModified>{MODIFIED}</LastModified></Contents>")
    return f"<ListBucketResult>{''.join(sorted(set(entries)))}</ListBucketResult>"


class Handler(BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def log_request(self, *_: object, **__: object) -> None:
        """Only errors are logged."""

    @property
    def key(self) -> str:
        return unquote(self.path.partition("?")[0]).lstrip("/").partition("/")[2]

    def respond(self, status: HTTPStatus, body: bytes = b"", **headers: object) -> None:
        self.send_response(status)
        for name, value in ({"Content_Length": len(body)} | headers).items():
            self.send_header(name.replace("_", "-"), str(value))
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self) -> None:
        size = int(self.headers["Content-Length"])
        is_upload = self.key.endswith(".log")
        # `read1` empties the reader's buffer, so the rest is still in the socket.
        head = self.rfile.read1(min(size, 1 << 16)) if is_upload else self.rfile.read(size)
        pipes = fill_pipes(self.connection.fileno(), size - len(head))
        with lock:
            old, new = objects.get(self.key), Stored(size, f'"{next(tags)}"', head, pipes)
            wanted = self.headers["If-Match"]
            holds = (old and old.tag == wanted) if wanted else not (
                old and self.headers["If-None-Match"])
            if holds:
                objects[self.key] = new
        self.respond(HTTPStatus.OK if holds else HTTPStatus.PRECONDITION_FAILED, ETag=new.tag)

    def do_GET(self) -> None:
        if not self.key:
            query = dict(parse_qsl(self.path.partition("?")[2]))
            return self.respond(HTTPStatus.OK, listing(query).encode())
        with lock:
            found, span = objects.get(self.key), self.headers["Range"]
            head, pipes = found.take() if found and not (span and found.pipes) else (None, [])
        if not found:
            return self.respond(HTTPStatus.NOT_FOUND, b"<Error><Code>NoSuchKey</Code></Error>")
        if head is None:
            return self.send_error(HTTPStatus.NOT_IMPLEMENTED, f"{self.key} was not kept")
        if span:
            first, last = map(int, span.removeprefix("bytes=").split("-"))
            last = min(last, found.size - 1)
            return self.respond(HTTPStatus.PARTIAL_CONTENT, head[first:last + 1], ETag=found.tag,
                                Content_Range=f"bytes {first}-{last}/{found.size}")
        self.respond(HTTPStatus.OK, head, ETag=found.tag, Content_Length=found.size)
        for pipe in pipes:
            with open(pipe, "rb"):
                while os.splice(pipe, self.connection.fileno(), PIPE_BYTES):
                    pass
        return None

    def do_POST(self) -> None:
        """Deletes objects."""
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        keys = re.findall("<Key>(.*?)</Key>", body)
        with lock:
            for key in keys:
                objects.pop(key, None)
        deleted = "".join(f"<Deleted><Key>{key}</Key></Deleted>" for key in keys)
        self.respond(HTTPStatus.OK, f"<DeleteResult>{deleted}</DeleteResult>".encode())


class Server(ThreadingHTTPServer):
    request_queue_size = 256


if __name__ == "__main__":
    with Server((sys.argv[1], int(sys.argv[2])), Handler) as server:
        print(READY, flush=True)
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
        server.serve_forever()
