"""The servers and loads of bench/tiering and bench/restore."""

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event

from confluent_kafka import Producer

from tests.cluster.admin import EARLIEST_LOCAL, LATEST, Partition, list_offsets, require, until
from tests.cluster.mirroring.logs import split
from tests.cluster.nodes import Node, Settings
from tests.cluster.replicas import fetch
from tests.cluster.tiering.stores import CURL, ENDPOINT, ENVIRONMENT, URL, Minio, Proxy

from . import sink
from .loads import run
from .rows import Site
from .servers import Corelog

TOPIC, OBJECT_BYTES = "history", "remote.log.storage.object.bytes"
PATIENCE_S, DELAY_S, DOWNLOADS = 900, 0.05, 16
# The record at offset N has the timestamp FIRST_MS + N.
FIRST_MS = int(time.time() * 1000) - 86_400_000
FREQUENT: Settings = {"remote.log.manager.task.interval.ms": 1000}


class Sink(Node):
    kind, ready_line = "sink", sink.READY

    def command(self) -> list[str]:
        return [sys.executable, sink.__file__, self.host, str(self.port)]

    def access(self) -> Settings:
        return {URL: "s3://sink", ENDPOINT: f"http://{self.address}"}


def store_folder(site: Site) -> Path:
    parent = site.options.store_dir or site.options.dir
    return Path(site.enter_context(tempfile.TemporaryDirectory(dir=parent))).resolve()


def minio(site: Site) -> Minio:
    store = site.start(Minio(store_folder(site) / "minio"))
    assert store.process is not None
    for thread in Path(f"/proc/{store.process.pid}/task").iterdir():
        os.setpriority(os.PRIO_PROCESS, int(thread.name), site.options.store_nice)
    store.create()
    return store


def directory(site: Site) -> Settings:
    return {URL: store_folder(site).as_uri()}


def chosen_store(site: Site) -> Settings:
    return directory(site) if site.options.store == "directory" else minio(site).access()


def store_of_producers(site: Site) -> Settings:
    if site.options.store:
        return chosen_store(site)
    return site.start(Sink(1, next(site.directories))).access()


def start(site: Site, settings: Settings) -> Corelog:
    node = Corelog(next(site.directories), site.options.corelog, has_services=False)
    node.environment = ENVIRONMENT
    node.settings |= FREQUENT | settings | {"http.listener": node.http_address}
    site.start(node)
    await_store(node)
    return node


def await_store(node: Node) -> None:
    until(lambda: require(f"{node.settings[URL]} is ready" in node.output(), "no store is ready"))


def restart(node: Node) -> None:
    """Empties the caches."""
    node.stop()
    node.start()
    await_store(node)


def offset(node: Node, which: int) -> int:
    return until(lambda: list_offsets(node, TOPIC, [0], which))[0]


def load(site: Site, node: Node, words: str, topic: str = TOPIC) -> dict[str, float]:
    """The readings of a run of corelog-bench."""
    path = node.directory / "result.json"
    path.unlink(missing_ok=True)
    run(site.options.bench, *words.split(), f"--bootstrap={node.address}", f"--topic={topic}",
        "--existing", "--no-errors", "--quiet", f"--json={path}")
    report = json.loads(path.read_text())
    return ({one["name"]: one["value"] for one in report["readings"]}
            | {f"{name} p99": one["p99_us"] for name, one in report["latencies"]})


def write(node: Node, records: int, record_bytes: int) -> None:
    """Each record is a batch."""
    producer = Producer({"bootstrap.servers": node.address, "batch.num.messages": 1})
    first = offset(node, LATEST)
    for number in range(first, first + records):
        producer.produce(TOPIC, bytes(record_bytes), partition=0, timestamp=FIRST_MS + number)
        while len(producer) > 1000:
            producer.poll(0.1)
    assert producer.flush(PATIENCE_S) == 0 and offset(node, LATEST) == first + records


def await_offload(node: Node, end: int) -> None:
    until(lambda: require(offset(node, EARLIEST_LOCAL) >= end, "records stay local"), PATIENCE_S)


def offloaded(site: Site, settings: Settings, records: int, record_bytes: int) -> Corelog:
    """A node with one partition, whose records are all in the store."""
    node = start(site, settings)
    node.create(TOPIC, 1, {})
    write(node, records, record_bytes)
    node.cli("config", "set", "topic", TOPIC, "remote.storage.enable=true", "local.retention.ms=1")
    await_offload(node, records)
    return node


def distant(site: Site, settings: Settings) -> tuple[Corelog, Proxy]:
    """The same with `--mib` in MinIO, behind a proxy that delays each request."""
    store = minio(site)
    node = offloaded(site, store.access() | settings, site.options.mib * 64, 16 << 10)
    proxy = site.enter_context(Proxy(store))
    proxy.delay_s, node.settings[ENDPOINT] = DELAY_S, proxy.url
    return node, proxy


def read(node: Node, first: int) -> int:
    """Fetches until the record at this offset comes. Returns the next offset to fetch."""
    def attempt() -> int:
        result = fetch(node, Partition(TOPIC, 0, node.id, (), frozenset()), first)
        batches = list(split(bytes(result.records or b"")))
        require(batches, f"a fetch at offset {first} is empty, with error {result.error_code}")
        assert batches[0].last == first, f"a fetch at offset {first} gives {batches[0].last}"
        return batches[-1].last + 1

    return until(attempt, pause_s=0.002)


def download(proxy: Proxy, topic_id: str = "*") -> float:
    """The MB/s of all objects of batches, or of one topic's."""
    objects = proxy.store.objects(topic_id)
    urls = "".join(f"url={proxy.url}/{one}\noutput=/dev/null\n" for one in objects)
    began = time.monotonic()
    sizes = subprocess.check_output(
        [*CURL, "--parallel", "--parallel-immediate", "--parallel-max", str(DOWNLOADS),
         "--write-out", "%{size_download} ", "--config", "-"], input=urls, text=True)
    return sum(map(int, sizes.split())) / (time.monotonic() - began) / 1e6


@contextmanager
def sampled(measure: Callable[[], float], pause_s: float) -> Iterator[list[float]]:
    """The values from before the block to its end."""
    values, over = [measure()], Event()

    def sample() -> None:
        while not over.wait(pause_s):
            values.append(measure())

    with ThreadPoolExecutor(1) as pool:
        sampling = pool.submit(sample)
        try:
            yield values
        finally:
            over.set()
        sampling.result()
