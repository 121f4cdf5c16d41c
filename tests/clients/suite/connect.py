"""Kafka Connect copies a file to a topic while its worker is killed: each line is there once."""

import json
import subprocess
import urllib.request

from tests.cluster.ports import free_port
from tests.clients.suite.members import SESSION_MS
from tests.clients.suite.report import expect
from tests.clients.suite.scenarios import make

WORKER = "org.apache.kafka.connect.cli.ConnectDistributed"
STRINGS = "org.apache.kafka.connect.storage.StringConverter"
SETTINGS = {
    "exactly.once.source.support": "enabled",
    "key.converter": STRINGS, "value.converter": STRINGS,
    "offset.storage.partitions": 2, "status.storage.partitions": 1,
    "plugin.discovery": "service_load",  # or it searches every class
    "session.timeout.ms": SESSION_MS, "heartbeat.interval.ms": 1_000,
    "scheduled.rebalance.max.delay.ms": 0}
CONNECTOR = {
    "connector.class": "FileStreamSource", "exactly.once.support": "required",
    # So that a transaction is open nearly all the time.
    "transaction.boundary": "interval", "transaction.boundary.interval.ms": 2_000}

LINES, PATIENCE_S = 20, 90


class Worker:
    """A distributed worker, and the file that it copies."""

    def __init__(self, stock, helper, name, directory):
        self.helper, self.log, self.topic = helper, stock.log, name
        self.file, self.url = directory / "lines", f"http://127.0.0.1:{free_port()}"
        settings = SETTINGS | {
            "bootstrap.servers": stock.bootstrap, "group.id": name, "listeners": self.url}
        for kind in ("config", "offset", "status"):
            settings[f"{kind}.storage.topic"] = f"{name}-{kind}"
            settings[f"{kind}.storage.replication.factor"] = helper.replication
        properties = directory / "worker.properties"
        properties.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        self.command, self.process, self.written = [*stock.java, WORKER, properties], None, 0
        self.file.touch()
        make(helper, name, 1)

    def start(self):
        self.process = subprocess.Popen(self.command, stdout=self.log, stderr=self.log)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def configure(self):
        """Asks for the connector; why it is not made, if it is not."""
        expect(self.process.poll(), None, "the worker's exit status")
        config = CONNECTOR | {"file": str(self.file), "topic": self.topic}
        request = urllib.request.Request(
            f"{self.url}/connectors/lines/config", json.dumps(config).encode(),
            {"Content-Type": "application/json"}, method="PUT")
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            direct.open(request, timeout=PATIENCE_S).close()
        except OSError as error:
            return str(error)
        return None

    def write(self):
        with self.file.open("a") as file:
            file.writelines(f"{self.written + line}\n" for line in range(LINES))
        self.written += LINES

    def read(self, count, isolation):
        records = self.helper.consume(
            self.topic, {0: -2}, count, isolation=isolation, wait_ms=PATIENCE_S * 1000)
        return [int(record.value) for record in records]

    def check(self, when):
        """Lines are copied in order: one that is there twice would push the last one out."""
        expect(self.read(self.written, "read_committed"), list(range(self.written)), when)
