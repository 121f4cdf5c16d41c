"""A light user's latency, and the loads of a heavy user. Their addresses tell the users apart."""

import http.client
import json
import multiprocessing
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from itertools import count

from .loads import Meter, Sample, settle
from .servers import HOST, TIMEOUT_S, Corelog

HEAVY_HOST, TOPIC, SUBJECT = "127.0.0.2", "light", "heavy"
AVRO = "application/vnd.kafka.avro.v2+json"
CHECKS, UPLOADS, UPLOAD_BYTES, FIELDS, VERSIONS = 48, 8, 16 << 20, 4000, 5
RAMP_S, PAUSE_S = 1, 0.002
Load = Callable[[Corelog, int], None]


def wide_schema(mark: str) -> dict[str, str]:
    """Every mark gives another schema, and all are compatible."""
    names = [*(f"field_{n}" for n in range(FIELDS)), mark]
    fields = [{"name": name, "type": ["null", "long"], "default": None} for name in names]
    return {"schema": json.dumps({"type": "record", "name": "Wide", "fields": fields})}


def prepare(node: Corelog) -> bytes:
    """Returns the light user's request, which needs a thread for schemas and the body budget."""
    node.create(TOPIC, 1, {})
    with closing(node.registry()) as api:
        for version in range(VERSIONS):
            api(f"/subjects/{SUBJECT}/versions", wide_schema(f"version_{version}"))
        api.connection.request("PUT", f"/config/{SUBJECT}", '{"compatibility": "FULL_TRANSITIVE"}')
        assert b"FULL_TRANSITIVE" in api.connection.getresponse().read()
        schema_id = api(f"/subjects/{TOPIC}-value/versions", {"schema": '"string"'})["id"]
    records = [{"value": "x" * 1000}] * 100
    return json.dumps({"value_schema_id": schema_id, "records": records}).encode()


def connect(port: int) -> AbstractContextManager[http.client.HTTPConnection]:
    return closing(http.client.HTTPConnection(HOST, port, TIMEOUT_S, (HEAVY_HOST, 0)))


def check(node: Corelog, number: int) -> None:
    path, turns = f"/compatibility/subjects/{SUBJECT}/versions", count()
    body = json.dumps(wide_schema("MARK"))
    with connect(node.registry().port) as connection:
        while True:
            connection.request("POST", path, body.replace("MARK", f"new_{number}_{next(turns)}"))
            response = connection.getresponse()
            text = response.read()
            assert response.status == 503 or b'"is_compatible":true' in text, text


def upload(node: Corelog, _: int) -> None:
    """Sends most of a body at once, and then trickles. A refused upload starts again."""
    refusals = (BrokenPipeError, ConnectionResetError)
    while True:
        with connect(node.rest().port) as connection, suppress(*refusals):
            headers = {"Content-Type": AVRO, "Content-Length": str(UPLOAD_BYTES)}
            connection.request("POST", f"/topics/{TOPIC}", b" " * (UPLOAD_BYTES - 10_000), headers)
            while True:
                time.sleep(0.5)
                connection.send(b" ")


@contextmanager
def running(node: Corelog, load: Load, connections: int) -> Iterator[None]:
    """The heavy user has its own process, since threads would share the interpreter's lock."""
    def work() -> None:
        threads = [threading.Thread(target=load, args=(node, number), daemon=True)
                   for number in range(connections)]
        for thread in threads:
            thread.start()
        while all(thread.is_alive() for thread in threads):
            time.sleep(0.1)

    process = multiprocessing.get_context("fork").Process(target=work, daemon=True)
    process.start()
    try:
        time.sleep(RAMP_S)
        yield
        assert process.is_alive(), "the heavy user has failed"
    finally:
        process.kill()
        process.join()
    settle(node)


def p99(node: Corelog, body: bytes, seconds: int) -> Sample:
    """Milliseconds of the light user's produce requests, one at a time."""
    meter, times = Meter(node), []
    with closing(node.rest().connection) as connection:
        while (began := time.monotonic()) < meter.started + seconds:
            connection.request("POST", f"/topics/{TOPIC}", body, {"Content-Type": AVRO})
            text = connection.getresponse().read()
            times.append(1e3 * (time.monotonic() - began))
            assert b'"error":null' in text, f"the light user is refused: {text[:300]!r}"
            time.sleep(PAUSE_S)
    steal = meter.sample(0, len(times)).steal_percent
    return Sample(sorted(times)[len(times) * 99 // 100], None, steal)
