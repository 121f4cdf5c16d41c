"""The schemas, the records and the loads. A load fails unless every response is a success."""

import json
import subprocess
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from bench.replicated.common import log
from bench.replicated.usage import machine_ticks, steal_since

from .servers import Apicurio, Corelog

Registry = Apicurio | Corelog
LOOKUP_CONNECTIONS, FILL_CONNECTIONS = 32, 8
RECORD_BYTES, RECORDS, WARM_UP_S = 100, 100, 0.2
# Bounds the disk space of a native load.
TOPIC: dict[str, object] = {"segment.bytes": 16 << 20, "retention.bytes": 16 << 20}


@dataclass(frozen=True)
class Sample:
    value: float
    # Of the servers, for one request.
    cpu_us: float | None = None
    steal_percent: float | None = None


def process_seconds(process: int) -> float:
    # The clock id that clock_getcpuclockid(3) returns.
    return time.clock_gettime(~process << 3 | 2)


def peak_mib(process: int) -> Sample:
    status = Path(f"/proc/{process}/status").read_text()
    return Sample(int(status.partition("VmHWM:")[2].split()[0]) / 1024)


def cpu_seconds(server: Registry) -> float:
    return sum(map(process_seconds, server.pids()))


def settle(server: Registry, patience_s: int = 3) -> None:
    """Waits for work that follows the responses."""
    for _ in range(10 * patience_s):
        before = cpu_seconds(server)
        time.sleep(0.1)
        if cpu_seconds(server) - before < 0.01:
            return


class Meter:
    """Measures a server and the machine from its creation on."""

    def __init__(self, server: Registry) -> None:
        self.server, self.cpu, self.ticks = server, cpu_seconds(server), machine_ticks()
        self.started = time.monotonic()

    def sample(self, value: float, requests: int) -> Sample:
        cpu_us = 1e6 * (cpu_seconds(self.server) - self.cpu) / requests
        return Sample(value, cpu_us, steal_since(self.ticks))

    def milliseconds(self, requests: int) -> Sample:
        """The mean time of requests that ran one after the other."""
        return self.sample(1e3 * (time.monotonic() - self.started) / requests, requests)


def subject(number: int) -> str:
    return f"topic-{number}-value"


def schema(number: int, version: int = 1) -> str:
    """An Avro record of about 430 bytes. Each later version has one more optional field."""
    types = ("long", "string", "double", "boolean", "string") * 2
    fields: list[object] = [{"name": f"field_{n}", "type": it} for n, it in enumerate(types)]
    fields += ({"name": f"added_{n}", "type": "long", "default": 0} for n in range(1, version))
    record = {"type": "record", "name": f"Event{number}", "namespace": "com.example"}
    return json.dumps(record | {"fields": fields}, separators=(",", ":"))


def register(server: Registry, numbers: Iterable[int], version: int = 1) -> list[int]:
    """One request at a time. Returns the ids."""
    with closing(server.registry()) as api:
        def request(number: int) -> int:
            path, body = f"/subjects/{subject(number)}/versions", schema(number, version)
            try:
                return int(api(path, {"schema": body})["id"])
            except TimeoutError:
                if not isinstance(server, Apicurio):
                    raise
                # About one request in 30,000 gets no response, while its other connections work.
                log(f"Apicurio has not responded to POST {path}; repeating the request")
                api.close()
                return int(api(path, {"schema": body})["id"])

        return [request(n) for n in numbers]


def fill_by_requests(server: Registry, count: int) -> range:
    """Registers a schema in each of `count` subjects, and returns the ids."""
    first, = register(server, [1])
    shares = (range(2 + n, count + 1, FILL_CONNECTIONS) for n in range(FILL_CONNECTIONS))
    with ThreadPoolExecutor(FILL_CONNECTIONS) as pool:
        ids = [one for share in pool.map(lambda it: register(server, it), shares) for one in share]
    wanted = range(first, first + count)
    assert sorted([first, *ids]) == list(wanted), f"the ids of {server} are not consecutive"
    check_lookup(server, first, 1)
    return wanted


def fill_by_records(node: Corelog, count: int) -> range:
    """The same state, written to `_schemas`. The first registration creates that topic."""
    def line(n: int) -> str:
        key = {"keytype": "SCHEMA", "subject": subject(n), "version": 1, "magic": 1}
        value = {"subject": subject(n), "version": 1, "id": n, "schema": schema(n),
                 "deleted": False}
        return "\t".join(json.dumps(part, separators=(",", ":")) for part in (key, value)) + "\n"

    assert register(node, [1]) == [1], "the registry is not empty"
    node.cli("produce", "_schemas", r"--key-separator=\t",
             lines="".join(map(line, range(2, count + 1))))
    return range(1, count + 1)


def check_lookup(server: Registry, schema_id: int, number: int) -> None:
    with closing(server.registry()) as api:
        found = api(f"/schemas/ids/{schema_id}")["schema"]
    assert json.loads(found) == json.loads(schema(number)), f"id {schema_id} is {found}"


def run(*command: object) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command[0]} has failed: {done.stderr or done.stdout}"
    return done.stdout


def wrk(server: Registry, url: str, connections: int, seconds: int, *arguments: object) -> Sample:
    """Requests a second."""
    meter = Meter(server)
    output = run("wrk", "--threads=1", f"--connections={connections}", f"--duration={seconds}",
                 "--timeout=60", f"--script={Path(__file__).with_name('wrk.lua')}", url, "--",
                 *arguments)
    requests, elapsed, failures = map(float, output.splitlines()[-1].split())
    assert requests and not failures, f"{failures:.0f} failures in {requests:.0f}:\n{output}"
    return meter.sample(requests / elapsed, int(requests))


def lookups(server: Registry, ids: range, seconds: int) -> Sample:
    url = f"{server.registry().url}/schemas/ids/"
    return wrk(server, url, LOOKUP_CONNECTIONS, seconds, "ids", ids[0], ids[-1])


def json_record(number: int) -> dict[str, object]:
    """Has `RECORD_BYTES` without white space."""
    record = {"id": 1_000_000 + number, "customer": f"customer-{number:04}", "amount": 12.5,
              "paid": True, "note": ""}
    return record | {"note": "x" * (RECORD_BYTES - len(json.dumps(record, separators=(",", ":"))))}


def rest_produce(node: Corelog, topic: str, connections: int, seconds: int) -> Sample:
    """Records a second."""
    body, records = node.directory / "body", [{"value": json_record(n)} for n in range(RECORDS)]
    body.write_text(json.dumps({"records": records}, separators=(",", ":")))
    sample = wrk(node, f"{node.rest().url}/topics/{topic}", connections, seconds, "records", body)
    settle(node)
    return Sample(sample.value * RECORDS, sample.cpu_us, sample.steal_percent)


def native_produce(bench: Path, node: Corelog, topic: str, seconds: int, *flags: str,
                   records: int = RECORDS) -> Sample:
    """Records a second."""
    path = node.directory / "result.json"
    path.unlink(missing_ok=True)
    run(bench, "produce", f"--bootstrap={node.address}", f"--topic={topic}", "--existing",
        f"--record-size={RECORD_BYTES}", f"--records-per-batch={records}", "--acks=all",
        f"--warm-up={1000 * WARM_UP_S:.0f}ms", f"--seconds={seconds}",
        f"--broker-pid={node.pids()[0]}", "--no-errors", "--quiet", f"--json={path}", *flags)
    settle(node)
    readings = {one["name"]: one["value"] for one in json.loads(path.read_text())["readings"]}
    return Sample(readings["records"], readings["broker cpu per 1M requests"], readings["steal"])
