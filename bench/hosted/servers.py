"""Corelog with its services, and Apicurio Registry, on loopback."""

import contextlib
import functools
import http.client
import json
import os
import re
import subprocess
import time
from pathlib import Path
from typing import Any

from installer import Installer

from bench.replicated.common import RETENTION
from bench.replicated.usage import pid
from tests.cluster import CACHE
from tests.cluster.nodes import CorelogBroker, Node, Settings
from tests.cluster.ports import free_port

HOST, TIMEOUT_S = "127.0.0.1", 120


class Api:
    """One keep-alive connection. Any status but 200 is an error."""

    def __init__(self, port: int, prefix: str = "") -> None:
        self.port, self.prefix = port, prefix
        self.url = f"http://{HOST}:{port}{prefix}"
        self.connection = http.client.HTTPConnection(HOST, port, timeout=TIMEOUT_S)

    def __call__(self, path: str, body: object = None) -> Any:
        method, data = ("GET", None) if body is None else ("POST", json.dumps(body).encode())
        headers = {"Content-Type": "application/json"} if data else {}
        self.connection.request(method, self.prefix + path, data, headers)
        response = self.connection.getresponse()
        text = response.read()
        if response.status != 200:
            raise AssertionError(f"{method} {self.url}{path}: {response.status} {text[:500]!r}")
        return json.loads(text)

    def close(self) -> None:
        self.connection.close()


class Corelog(CorelogBroker):
    """A single node with its default cores and memory."""

    def __init__(self, directory: Path, binary: Path, *, has_services: bool) -> None:
        super().__init__(1, directory, binary)
        self.settings = RETENTION | {
            "log.dirs": self.data, "listeners": f"PLAINTEXT://{self.address}",
            "http.listener": "off"}
        # The next port is free too.
        self.registry_port = free_port()
        if has_services:
            self.settings["schema.registry.listener"] = f"{HOST}:{self.registry_port}"
            self.settings["rest.listener"] = f"{HOST}:{self.registry_port + 1}"

    def registry(self) -> Api:
        return Api(self.registry_port)

    def rest(self) -> Api:
        return Api(self.registry_port + 1)

    def pids(self) -> list[int]:
        """The broker, and then the process of the services if it runs."""
        found = [pid(self)]
        for children in Path(f"/proc/{found[0]}/task").glob("*/children"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                found += map(int, children.read_text().split())
        return found

    def child(self, name: str) -> int:
        found = [one for one in self.pids() if Path(f"/proc/{one}/comm").read_text() == f"{name}\n"]
        assert found, f"{self} has no process {name}"
        return found[0]

    def cli(self, *words: str, lines: str = "") -> str:
        done = subprocess.run([self.binary, *words], input=lines, capture_output=True, text=True,
                              env=os.environ | {"CORELOG_BOOTSTRAP": self.address}, check=False)
        if done.returncode:
            raise AssertionError(f"corelog {words[0]}: {done.stderr}")
        return done.stdout

    def create(self, topic: str, partitions: int, configs: Settings) -> None:
        flags = (f"--config={name}={value}" for name, value in configs.items())
        self.cli("topic", "create", topic, f"--partitions={partitions}", *flags)


@functools.cache
def install_apicurio() -> tuple[Path, Path]:
    """The JVM and the jar that the ecosystem tests pin."""
    stack = Installer(CACHE / "stack")
    return stack.conda("openjdk") / "bin/java", stack.archive("apicurio") / "quarkus-run.jar"


class Apicurio(Node):
    """Stores its journal in a broker, and responds from an H2 database in its heap."""

    kind = "apicurio"

    def __init__(self, directory: Path, broker: Node, heap_mib: int) -> None:
        super().__init__(1, directory)
        java, self.jar = install_apicurio()
        self.jvm = [str(java), "-XX:+UseParallelGC", f"-Xmx{heap_mib}m"]
        self.settings = {
            "quarkus.http.host": HOST, "quarkus.http.port": self.port,
            "quarkus.management.host": HOST, "quarkus.management.port": self.port + 1,
            "apicurio.storage.kind": "kafkasql",
            "apicurio.kafkasql.bootstrap.servers": broker.address,
            # Corelog neither logs nor traces a request.
            "quarkus.http.access-log.enabled": "false", "quarkus.otel.sdk.disabled": "true",
            'quarkus.log.category."io.apicurio".level': "WARN"}

    def command(self) -> list[str]:
        return [*self.jvm, f"-Dquarkus.config.locations={self.properties}", "-jar", str(self.jar)]

    def is_ready(self) -> bool:
        time.sleep(0.5)
        with contextlib.suppress(OSError, AssertionError), \
                contextlib.closing(Api(self.port + 1)) as management:
            return bool(management("/health/ready"))
        return False

    def registry(self) -> Api:
        return Api(self.port, "/apis/ccompat/v7")

    def pids(self) -> list[int]:
        return [pid(self)]


def memory_mib(process: int, field: str) -> float:
    """`Rss` or `Anonymous`."""
    found = re.search(rf"^{field}: +(\d+) kB", Path(f"/proc/{process}/smaps_rollup").read_text(),
                      re.MULTILINE)
    assert found, f"process {process} has no {field}"
    return int(found[1]) / 1024
