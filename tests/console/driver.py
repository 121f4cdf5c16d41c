"""The Node process that runs the specs. Both sides write lines of JSON; see lib/runner.js."""

import contextlib
import json
import pathlib
import subprocess
import threading

MAIN = pathlib.Path(__file__).resolve().with_name("lib") / "main.js"


class Driver:
    def __init__(self, fixtures, settings):
        self.fixtures, self.writing = fixtures, threading.Lock()
        self.process = subprocess.Popen(
            ["node", MAIN, json.dumps(settings)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            encoding="utf-8",
        )

    def send(self, message):
        with self.writing:
            print(json.dumps(message), file=self.process.stdin, flush=True)

    def ask(self, request):
        """The result of a request. Until it comes, the specs may call the fixtures."""
        self.send(request)
        for line in self.process.stdout:
            message = json.loads(line)
            if "call" in message:
                threading.Thread(target=self.serve, args=(message,), daemon=True).start()
            elif "failure" in message:
                raise AssertionError(message["failure"])
            else:
                return message.get("result")
        raise RuntimeError(f"{MAIN} has ended with status {self.process.wait()}")

    def run(self, name):
        try:
            self.ask({"run": name})
        finally:
            self.fixtures.end_test()

    def serve(self, message):
        try:
            reply = {"result": getattr(self.fixtures, message["call"])(**message["arguments"])}
        except Exception as error:
            reply = {"failure": f"{type(error).__name__}: {error}"}
        self.send(reply | {"id": message["id"]})

    def close(self):
        """At the end of its input the process closes the browser."""
        with contextlib.suppress(OSError):
            self.process.stdin.close()
        try:
            self.process.wait(timeout=30)
        except subprocess.TimeoutExpired:
            self.process.kill()
