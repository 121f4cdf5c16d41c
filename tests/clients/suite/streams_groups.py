"""Kafka Streams 4.4 in a streams group: standby tasks, interactive queries, static members, and
kafka-streams-groups."""

import json
import pathlib
import subprocess
import tempfile

from tests.clients.python.protocol import Record
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.scenarios import make
from tests.clients.suite.tools import table

STREAMS_GROUPS = "org.apache.kafka.tools.streams.StreamsGroupCommand"
CONFIGS = "org.apache.kafka.tools.ConfigCommand"
WORDS, PARTITIONS = [f"w{number}" for number in range(8)], 2
# The ports only name the instances; nobody connects to them.
PORTS = 1, 2
PATIENCE_S = 120


class Application:
    """Two static members, each with a standby of the other's state."""

    def __init__(self, running, stock, helper, name):
        self.stock, self.helper, self.name, self.topic = stock, helper, name, f"{name}-words"
        self.files = pathlib.Path(running.enter_context(tempfile.TemporaryDirectory()))
        self.instances, self.count = {}, 0
        running.callback(self.kill_all)
        make(helper, self.topic, PARTITIONS)
        # The session outlasts the restart of a JVM on a busy machine.
        self.tool("--alter", "--entity-type", "groups", "--entity-name", name, "--add-config",
                  "streams.num.standby.replicas=1,streams.session.timeout.ms=60000", main=CONFIGS)

    def tool(self, *arguments, main=STREAMS_GROUPS):
        return self.stock.run(main, *arguments)

    def on_group(self, *arguments):
        return self.tool("--group", self.name, *arguments)

    def start(self, port):
        settings = {
            "bootstrap.servers": self.stock.bootstrap, "application.id": self.name,
            "group.protocol": "streams", "group.instance.id": f"instance-{port}",
            "application.server": f"127.0.0.1:{port}", "state.dir": self.files / str(port),
            "processing.guarantee": "exactly_once_v2"}
        path = self.files / f"{port}.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        self.instances[port] = subprocess.Popen(
            [*self.stock.java, "Queries", path, self.topic], text=True, bufsize=1,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.stock.log)

    def stop(self, port):
        self.instances[port].communicate(timeout=PATIENCE_S)
        expect(self.instances.pop(port).returncode, 0, "exit status")

    def kill_all(self):
        for process in self.instances.values():
            process.kill()
            process.wait()

    def query(self, port, word):
        process = self.instances[port]
        process.stdin.write(word + "\n")
        return json.loads(process.stdout.readline())

    def owners(self):
        """The active instance of each word, once both instances agree and have its count."""
        owners = {}
        for word in WORDS:
            answers = [self.query(port, word) for port in PORTS]
            for active, standby in (PORTS, PORTS[::-1]):
                if answers == [[active, [standby], self.count]] * len(PORTS):
                    owners[word] = active
        return owners

    def advance(self):
        """Has every word counted once more, and returns the owners."""
        self.count += 1
        self.helper.produce(self.topic, idempotent=True, records=[
            Record(word.encode(), None, at % PARTITIONS) for at, word in enumerate(WORDS)])
        owners = {}

        def progress():
            owners.clear()
            owners.update(self.owners())
            return len(owners), set(owners.values())

        eventually(progress, (len(WORDS), set(PORTS)), "words and their owners", PATIENCE_S)
        return owners

    def state(self):
        """The group's state, epoch, assignment epoch and number of members."""
        return self.on_group("--describe", "--state", "--verbose").split()[-4:]


def reset_and_delete(stock, name, topic):
    """kafka-streams-groups on a group whose members were killed."""
    def tool(*arguments):
        return stock.run(STREAMS_GROUPS, *arguments)

    def state():
        return [row["STATE"] for row in table(tool("--list", "--state")) if row["GROUP"] == name]

    eventually(state, ["Empty"], "the group's state", PATIENCE_S)
    reset = table(tool("--group", name, "--reset-offsets", "--input-topic", topic, "--to-earliest",
                       "--execute"))
    expect({row["NEW-OFFSET"] for row in reset}, {"0"}, "offsets after a reset")
    deleted = tool("--group", name, "--delete", "--delete-all-internal-topics")
    expect(deleted.count("was successful"), 2, deleted)
    expect(state(), [], "the group after its deletion")
