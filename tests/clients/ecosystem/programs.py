"""Programs that run beside a test, and waiting for what they do."""

import json
import shutil
import subprocess
import time
import urllib.request

from tests.cluster.logs import logged
from tests.clients.suite.clients import CACHE
from tests.clients.python.protocol import Unsupported
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import JVM

LOGS = CACHE / "ecosystem-logs"
CLASSES = ("java", "ecosystem-java", "jars/*", "ecosystem-jars/*")
JAVA = [*JVM, "-cp", ":".join(f"{CACHE}/{part}" for part in CLASSES)]
JAVA_4_4 = [*JAVA[:-1], f"{CACHE}/reference-jars/*:{JAVA[-1]}"]
PATIENCE_S, PAUSE_S = 240, 0.5


class Program:
    """Runs while its context lasts, and is killed then; it may be entered again."""

    def __init__(self, name, command, **how):
        self.command, self.how, self.log = command, how, LOGS / f"{name}.log"
        self.process = None

    def __enter__(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, **self.how)
        return self

    def __exit__(self, *_):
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
