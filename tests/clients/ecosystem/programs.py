"""Programs that run beside a test, and waiting for what they do."""

import contextlib
import glob
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
import urllib.request

from tests.cluster.logs import last_lines, logged
from tests.clients.suite.clients import CACHE
from tests.clients.python.protocol import Unsupported
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import JVM, checked
from tests.cluster.ports import free_port

CLASSES = ("java", "ecosystem-java", "jars/*", "ecosystem-jars/*")
JAVA = [*JVM, "-cp", ":".join(f"{CACHE}/{part}" for part in CLASSES)]
JAVA_4_4 = [*JAVA[:-1], f"{CACHE}/reference-jars/*:{JAVA[-1]}"]
MIRROR_MAKER = "org.apache.kafka.connect.mirror.MirrorMaker"
PATIENCE_S, PAUSE_S = 240, 0.5


class Program:
    """Runs while its context lasts, and is killed then; it may be entered again.

    It logs to `path` with ".log" appended.
    """

    def __init__(self, path, command, **how):
        self.command, self.how, self.log = command, how, path.with_name(f"{path.name}.log")
        self.process = None

    def __enter__(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, **self.how)
        return self

    def __exit__(self, _kind, error, _trace):
        if error:
            error.add_note(last_lines(self.log))
        self.process.kill()
        self.process.wait()

    def stop(self):
        """Lets it end in good order."""
        self.process.terminate()
        self.process.wait(PATIENCE_S)

    def until(self, call, wanted, what):
        """Asks until the answer is `wanted`, unless the program ends."""
        def ask():
            time.sleep(PAUSE_S)
            expect(self.process.poll(), None, f"exit status (see {self.log})")
            try:
                return call()
            except OSError as error:  # it does not listen yet, or has not written the file
                return error

        eventually(ask, wanted, what, PATIENCE_S)

    def said(self, text):
        """The lines of its output that have this text."""
        return [line for line in logged(self.log).splitlines() if text in line]


def installed(name, path=None):
    """A program that the user has to bring; without it the test is skipped."""
    if found := shutil.which(name, path=path):
        return found
    raise Unsupported(f"{name} is not installed")


def http(url, method="GET", body=None):
    request = urllib.request.Request(
        url, body and json.dumps(body).encode(), {"Content-Type": "application/json"},
        method=method)
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(request, timeout=PATIENCE_S) as answer:
        return answer.read().decode()


@contextlib.contextmanager
def postgres(logs):
    """A database of its own: its port, and a function that runs statements."""
    path = ":".join([*glob.glob("/usr/lib/postgresql/*/bin"), os.environ["PATH"]])
    programs, port = pathlib.Path(installed("initdb", path)).resolve().parent, str(free_port())
    address = ["-h", "127.0.0.1", "-p", port]
    with tempfile.TemporaryDirectory() as data:
        how = {"cwd": data}
        if os.getuid() == 0:  # as whom it does not run
            how["user"] = "nobody"
            shutil.chown(data, "nobody")
        checked([programs / "initdb", "--no-sync", "-U", "postgres", "-E", "UTF8", data], **how)
        command = [programs / "postgres", "-D", data, "-k", data, *address, "--wal_level=logical"]
        with Program(logs / "postgres", command, **how) as server:
            server.until(lambda: subprocess.call([programs / "pg_isready", "-q", *address]), 0,
                         "pg_isready")
            try:
                yield port, lambda text: checked(
                    [programs / "psql", *address, "-U", "postgres", "-c", text])
            finally:
                server.stop()
