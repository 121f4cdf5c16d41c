"""One process of a cluster: a controller, a broker or both, of Apache Kafka or of Corelog."""

import base64
import contextlib
import os
import shutil
import signal
import socket
import ssl
import subprocess
import time
import uuid
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Self
from urllib.request import ProxyHandler, build_opener

from tests.clients.python.protocol import Unsupported
from tests.cluster.logs import last_lines, logged
from tests.cluster.ports import free_port

from . import CACHE
from .checks import check_exit
from .machine import Disk, Link
from .processes import spawn
from .security import ADMIN, Security

Settings = dict[str, object]

# Deadlines, generous enough for a busy machine.
START_S = 120
STOP_S = 90

JVM = [
    "java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Xlog:disable",
    "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
    "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS"]

# The cache's folder with the jars of each release of Kafka.
USUAL_KAFKA, NEWEST_KAFKA = "4.3.1", "4.4.0"
JARS = {USUAL_KAFKA: "jars", NEWEST_KAFKA: "reference-jars"}

# A failed test's report shows their logs; see tests/conftest.py.
LAUNCHED: dict["Node", None] = {}


def archive(kafka: str) -> Path:
    """The class data archive of a release's jars, which `single.install_kafka` builds."""
    return CACHE / f"{JARS[kafka]}.jsa"


def java(heap: str, log_level: str, kafka: str = USUAL_KAFKA) -> list[str]:
    """The command of a JVM with Kafka's jars and the classes of tests/clients/java."""
    return [
        *JVM, f"-Xmx{heap}", f"-XX:SharedArchiveFile={archive(kafka)}",
        f"-Dorg.slf4j.simpleLogger.defaultLogLevel={log_level}",
        "-cp", f"{CACHE}/{JARS[kafka]}/*:{CACHE}/java"]


def random_id() -> str:
    """An id in Kafka's format that no tool takes for an option."""
    return base64.urlsafe_b64encode(b"\x10" + uuid.uuid4().bytes[1:]).decode().rstrip("=")


def write_meta(data: Path, cluster_id: str, node_id: int) -> None:
    data.mkdir(parents=True, exist_ok=True)
    (data / "meta.properties").write_text(
        f"version=1\ncluster.id={cluster_id}\nnode.id={node_id}\ndirectory.id={random_id()}\n")


class Node:
    """Its directory has `server.properties`, `log` and `disk/data`."""

    kind = ""
    ready_line = "Kafka Server started"

    def __init__(self, node_id: int, directory: Path) -> None:
        self.id, self.directory = node_id, directory
        self.data, self.log = directory / "disk/data", directory / "log"
        self.properties = directory / "server.properties"
        self.host, self.port = "127.0.0.1", free_port()
        # Only a broker that is a controller too has another port for that role.
        self.controller_port = self.port
        self.settings: Settings = {}
        # What goes before the command, such as `tests/seccomp`, and what follows it.
        self.wrapper: list[str] = []
        self.flags: list[str] = []
        self.environment: Mapping[str, str] = os.environ
        self.jvm = java("256m", "info")
        self.process: subprocess.Popen[bytes] | None = None
        self.log_start = 0
        # For the tests' single requests: TLS, and the PLAIN token for the controller listener.
        self.tls: ssl.SSLContext | None = None
        self.controller_login: bytes | None = None
        self.link: Link | Unsupported = Unsupported("the node is on loopback")
        self.disk: Disk | Unsupported = Unsupported("the node has no disk of its own")
        directory.mkdir(parents=True, exist_ok=True)

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __str__(self) -> str:
        return f"{self.kind} {self.id}"

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"

    @property
    def controller_address(self) -> str:
        return f"{self.host}:{self.controller_port}"

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def isolate(self) -> None:
        """Gives the node its own network namespace and disk, or keeps the reason why not."""
        try:
            self.link = Link(self.directory / "net")
            self.host = self.link.host
        except Unsupported as why:
            self.link = why
        try:
            self.disk = Disk(self.data.parent)
        except Unsupported as why:
            self.disk = why

    def secure(self, security: Security) -> None:
        self.tls = security.context(ADMIN)
        if security.protocol == "SASL_SSL":
            self.controller_login = f"\0{ADMIN}\0{security.password}".encode()

    def command(self) -> list[str]:
        return [*self.jvm, "kafka.Kafka", str(self.properties)]

    def write_properties(self) -> None:
        lines = (f"{name}={value}\n" for name, value in self.settings.items())
        self.properties.write_text("".join(lines))

    def launch(self) -> None:
        assert not self.is_running, f"{self} runs already"
        self.write_properties()
        enter = self.link.enter if isinstance(self.link, Link) else []
        with open(self.log, "ab") as log:
            self.log_start = log.tell()
            self.process = spawn(
                [*enter, *self.wrapper, *self.command(), *self.flags], stdin=subprocess.DEVNULL,
                stdout=log, stderr=log, env={**self.environment, "TZ": "UTC"})
        LAUNCHED[self] = None

    def output(self) -> str:
        """The log since the latest launch."""
        return logged(self.log, self.log_start)

    def is_ready(self) -> bool:
        return self.ready_line in self.output()

    def await_ready(self) -> None:
        deadline = time.monotonic() + START_S
        while not self.is_ready():
            if not self.is_running or time.monotonic() > deadline:
                raise AssertionError(f"{self} did not start; {last_lines(self.log)}")
            time.sleep(0.05)

    def start(self) -> None:
        self.launch()
        self.await_ready()

    def check_running(self) -> None:
        assert self.process is not None
        if not self.is_running:
            check_exit(str(self), self.process.returncode, last_lines(self.log))

    def send(self, number: signal.Signals) -> None:
        assert self.process is not None
        self.check_running()
        self.process.send_signal(number)
        if number == signal.SIGSTOP:
            # The other threads run on until one has been scheduled to take the signal.
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def await_exit(self, seconds: float = STOP_S) -> int:
        assert self.process is not None
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self} did not exit; {last_lines(self.log)}") from None

    def stop(self) -> None:
        self.send(signal.SIGTERM)
        status = self.await_exit()
        # A JVM reports the signal even after a clean stop.
        expected = 0 if isinstance(self, CorelogNode) else 128 + signal.SIGTERM
        assert status == expected, f"{self} stopped with status {status}; {last_lines(self.log)}"

    def restart(self) -> None:
        self.stop()
        self.start()

    def kill(self) -> None:
        self.send(signal.SIGKILL)
        self.await_death()

    def await_death(self) -> None:
        """After a kill. With io_uring each shard's socket listens for some milliseconds more."""
        self.await_exit()
        deadline = time.monotonic() + STOP_S
        # A socket that closes resets a connection, while another may still accept the next. A reset
        # that follows a FIN fails `connect` with EPIPE. A node behind a partition gives no answer.
        with contextlib.suppress(OSError):
            while True:
                with contextlib.suppress(ConnectionResetError, BrokenPipeError):
                    socket.create_connection((self.host, self.port), 1).close()
                assert time.monotonic() < deadline, f"the port of {self} stays open"
                time.sleep(0.005)

    def wipe(self) -> None:
        assert not self.is_running
        shutil.rmtree(self.data)

    def close(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
        for part in (self.link, self.disk):
            if not isinstance(part, Unsupported):
                with contextlib.suppress(Unsupported):
                    part.close()


class ApacheController(Node):
    kind = "controller"


class JavaBroker(Node):
    kind = "java"

    def format(self, cluster_id: str) -> None:
        """Writes the one file of `kafka-storage format` that a broker needs, without a JVM."""
        write_meta(self.data, cluster_id, self.id)


class CorelogNode(Node):
    def __init__(self, node_id: int, directory: Path, binary: Path) -> None:
        super().__init__(node_id, directory)
        self.binary = binary

    @property
    def http_address(self) -> str:
        return f"{self.host}:{self.port + 1}"

    def command(self) -> list[str]:
        return [str(self.binary), "start", "--config", str(self.properties)]

    def format(self, cluster_id: str, *options: str) -> None:
        self.write_properties()
        done = subprocess.run(
            [self.binary, "format", "--cluster-id", cluster_id, "--config", self.properties,
             *options], text=True, capture_output=True, check=False, timeout=START_S)
        assert done.returncode == 0, f"corelog format: {done.stderr}"


class CorelogBroker(CorelogNode):
    """It needs no formatting: it learns the cluster id from the controllers."""

    kind = "corelog"
    ready_line = "corelog ready on"


class CorelogController(CorelogNode):
    kind = "corelog controller"

    def is_ready(self) -> bool:
        """It listens, with or without a quorum."""
        with contextlib.suppress(OSError), socket.create_connection((self.host, self.port), 1):
            return True
        return False


def scrape(node: Node) -> dict[str, float]:
    assert isinstance(node, CorelogNode)
    opener = build_opener(ProxyHandler({}))
    with opener.open(f"http://{node.http_address}/metrics", timeout=30) as response:
        samples = [line.rsplit(" ", 1) for line in response.read().decode().splitlines()]
    return {name.replace('"', ""): float(value) for name, value in samples if name[0] != "#"}


def kill_together(nodes: Sequence[Node]) -> None:
    """None of them sees another one die."""
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for node in nodes:
            node.send(number)
    for node in nodes:
        node.await_death()
