"""Docker Compose against podman's socket, and the clients of what it starts."""

import contextlib
import http.client
import itertools
import json
import os
import shutil
import subprocess
import threading
import time
from pathlib import Path

from tests.clients.python.protocol import Unsupported
from tests.package import podman
from tests.package.common import DEADLINE, consume, produce, wait_until

SOCKET = Path("/run/podman.sock")
PUBLISHED = "--publish=127.0.0.1:9092:9092", "--env=CORELOG_ADVERTISED_LISTENERS=127.0.0.1:9092"


def compose_program():
    """Starts podman's API for it. Debian 12's docker-compose is too old for the files."""
    folders = [podman.CACHE / "compose/bin", "/usr/libexec/docker/cli-plugins"]
    program = shutil.which("docker-compose", path=os.pathsep.join(map(str, folders)))
    if not program:
        raise Unsupported("install Docker's compose plugin, or micromamba")
    if not SOCKET.exists():
        service = podman.command_of("system", "service", "--time=0", f"unix://{SOCKET}")
        subprocess.Popen(service, stderr=subprocess.DEVNULL)
        wait_until(SOCKET.exists)
    return program


class Container:
    def __init__(self, name):
        self.name = name

    def inspect(self):
        return json.loads(podman.run("container", "inspect", self.name))[0]

    def log(self):
        command = podman.command_of("logs", self.name)
        return subprocess.check_output(command, stderr=subprocess.STDOUT, text=True)

    def execute(self, *command, input=""):
        """Returns the exit code and the output."""
        done = subprocess.run(podman.command_of("exec", "--interactive", self.name, *command),
                              input=input, capture_output=True, text=True, timeout=DEADLINE)
        return done.returncode, done.stdout + done.stderr

    def eventually(self, command, input=""):
        """Repeats the command until it succeeds. An attempt that fails may have taken effect."""
        deadline = time.monotonic() + DEADLINE
        while (done := self.execute(*command.split(), input=input))[0] != 0:
            assert time.monotonic() < deadline, f"{command}: {done}"
            time.sleep(0.5)
        return done[1]

    def ready(self):
        """Waits for the ready line, and returns its cluster id. None if the process ends."""
        # Reading the file is far cheaper than a start of podman.
        log = Path(self.inspect()["HostConfig"]["LogConfig"]["Path"])
        wait_until(lambda: b"corelog ready" in log.read_bytes()
                   or not self.inspect()["State"]["Running"], pause_s=0.5)
        lines = (line for line in self.log().splitlines() if line.startswith("corelog ready on"))
        return next((line.split()[-1] for line in lines), None)

    def stop(self):
        podman.run("stop", f"--time={DEADLINE}", self.name)
        assert self.inspect()["State"]["ExitCode"] == 0


@contextlib.contextmanager
def container(*options, image="corelog"):
    node = Container(podman.run("create", "--hostname=n", *options, image).strip())
    try:
        podman.run("start", node.name)
        yield node
    except Exception as error:
        error.add_note(node.log()[-20_000:])
        raise
    finally:
        podman.run("rm", "--force", "--time=0", "--volumes", node.name)


class Stack:
    """The services of compose files. At the end they are removed with their volumes."""

    def __init__(self, *files):
        self.files = files

    def command(self, *arguments):
        files = (f"--file={file}" for file in self.files)
        return ["env", f"DOCKER_HOST=unix://{SOCKET}", compose_program(), *files, *arguments]

    def run(self, *arguments):
        return podman.call(*self.command(*arguments))

    def services(self):
        return sorted(self.run("config", "--services").split())

    def nodes(self):
        return list(map(Container, sorted(podman.run("ps", "-a", "--format={{.Names}}").split())))

    def up(self, *arguments):
        """`up --wait`. This runs the health checks, for which podman has no timer here."""
        command = self.command("--progress=quiet", "up", "--wait", f"--wait-timeout={DEADLINE}")
        with subprocess.Popen([*command, *arguments]) as process:
            while process.poll() is None:
                listed = podman.run("ps", "--format={{.ID}} {{.Status}}", check=False)
                for line in listed.splitlines():
                    if "(healthy)" not in line:
                        podman.run("healthcheck", "run", line.partition(" ")[0], check=False)
                time.sleep(0.5)
        assert process.returncode == 0, f"exit code {process.returncode}"

    def __enter__(self):
        compose_program()
        return self

    def __exit__(self, _kind, error, _trace):
        for node in self.nodes() if error else []:
            error.add_note(f"{node.name}:\n{node.log()[-20_000:]}")
        self.run("down", "--volumes", "--timeout=0")


class Ledger:
    """Writes numbered records from the host without pause. At the end no acknowledged one lacks."""

    def __init__(self, corelog, ports):
        self.corelog, self.ports, self.acknowledged = corelog, ports, []
        self.is_over = threading.Event()
        self.writer = threading.Thread(target=self.write)

    def command(self, *words):
        bootstrap = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        return [self.corelog, *words, "ledger", "--bootstrap", bootstrap]

    def write(self):
        for batch in itertools.takewhile(lambda _: not self.is_over.wait(0.05), itertools.count()):
            records = [f"{batch}-{number}" for number in range(100)]
            lines = "".join(f"{record}={record}\n" for record in records)
            done = subprocess.run(self.command("produce", "--key-separator=="), input=lines,
                                  capture_output=True, text=True)
            if done.returncode == 0:
                self.acknowledged += records

    def advances(self):
        goal = len(self.acknowledged) + 300
        wait_until(lambda: len(self.acknowledged) >= goal)

    def __enter__(self):
        podman.call(*self.command("topic", "create", "--partitions=6"))
        self.writer.start()
        return self

    def __exit__(self, _kind, error, _trace):
        self.is_over.set()
        self.writer.join()
        if not error:
            lost = set(self.acknowledged) - set(podman.call(*self.command("consume")).split())
            assert self.acknowledged and not lost, f"{len(lost)} of {len(self.acknowledged)} lost"


def request(port, path, body=None, kind="application/json", **headers):
    """Returns the status and the body. With a body it is a POST of JSON."""
    link = http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE)
    with contextlib.closing(link):
        if body is None:
            link.request("GET", path, headers=headers)
        else:
            link.request("POST", path, json.dumps(body), {"Content-Type": kind, **headers})
        response = link.getresponse()
        return response.status, response.read().decode()


def console(port, *words):
    """Runs a command as the console's page does. The last line of the body has its exit code."""
    return request(port, "/api/command", {"args": words}, Origin=f"http://127.0.0.1:{port}")


def has_succeeded(status, body):
    return status == 200 and json.loads(body.splitlines()[-1]).get("exit") == 0


def check_services(first_port, topic):
    """An Avro record passes through a node's published proxy, registry and console."""
    page, registry, proxy = range(first_port, first_port + 3)

    def answers():
        with contextlib.suppress(OSError):
            return request(registry, "/subjects")[0] == 200

    wait_until(answers)
    assert has_succeeded(*(said := console(page, "topic", "create", topic))), said
    body = {"value_schema": '"string"', "records": [{"value": f"to {topic}"}]}
    said = request(proxy, f"/topics/{topic}", body, "application/vnd.kafka.avro.v2+json")
    assert said[0] == 200 and not json.loads(said[1])["offsets"][0]["error_code"], said
    assert request(registry, f"/subjects/{topic}-value/versions") == (200, "[1]")
    read = request(proxy, f"/topics/{topic}/records?format=schema")
    for said in read, console(page, "consume", topic):
        assert f"to {topic}" in said[1], said
    assert "<html" in request(page, "/", Host=f"localhost:{page}")[1]
    for port in page, registry, proxy:
        assert (said := request(port, "/", Host=f"rebound.example:{port}"))[0] == 403, said


def check_image(image, corelog):
    """It has its files, and keeps records through a restart."""
    with container(*PUBLISHED, image=image) as node:
        for command, expected in [
            ("id", "uid=9092(corelog) gid=9092(corelog) groups=9092(corelog)\n"),
            ("stat -c %U:%a .", "corelog:750"),
            ("stat -c %U:%a /usr/bin/corelog", "root:755"),
            ("head -1 /etc/ssl/certs/ca-certificates.crt", "BEGIN CERTIFICATE"),
            ("/sbin/ldconfig -p", "libgssapi_krb5.so.2"),
            ("test -s /usr/share/doc/corelog/LICENSE", ""),
            ("cat /usr/share/doc/corelog/THIRD-PARTY-NOTICES", "Mozilla Public License"),
            ("corelog-bench --help", "Usage"),
        ]:
            code, output = node.execute(*command.split())
            assert code == 0 and expected in output, (command, output)
        assert node.ready()
        produce("host", corelog)
        node.stop()
        podman.run("start", node.name)
        node.eventually("corelog status --since-start")
        consume("host", corelog)
