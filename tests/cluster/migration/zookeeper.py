"""`corelog migrate check` against Kafka 3.9 in ZooKeeper mode."""

import contextlib
import json
import subprocess
import tempfile
from pathlib import Path

from ..checking import UNHEALTHY
from ..nodes import Node
from ..stage import Options
from .site import OLD_JVM
from .steps import COMMAND_S


class ZooKeeper(Node):
    kind = "ZooKeeper"
    ready_line = "binding to port"

    def configure(self) -> None:
        self.settings = {"dataDir": self.data, "clientPortAddress": self.host,
                         "clientPort": self.port, "admin.enableServer": "false"}

    def command(self) -> list[str]:
        return [*OLD_JVM, "org.apache.zookeeper.server.ZooKeeperServerMain", str(self.properties)]


class OldBroker(Node):
    kind = "java"
    ready_line = "[KafkaServer id=1] started"


def check(options: Options) -> None:
    options.directory.mkdir(parents=True, exist_ok=True)
    with (tempfile.TemporaryDirectory(dir=options.directory) as name,
          contextlib.closing(ZooKeeper(1, Path(name, "zookeeper"))) as keeper,
          contextlib.closing(OldBroker(1, Path(name, "broker"))) as broker):
        keeper.configure()
        broker.settings = {"broker.id": broker.id, "log.dirs": broker.data,
                           "listeners": f"PLAINTEXT://{broker.address}",
                           "zookeeper.connect": keeper.address}
        broker.jvm = OLD_JVM
        keeper.start()
        broker.start()
        done = subprocess.run(
            [options.binary, "migrate", "check", "--bootstrap", broker.address, "-o", "json"],
            text=True, capture_output=True, check=False, timeout=COMMAND_S)
    assert done.returncode == UNHEALTHY, done.stdout + done.stderr
    findings = json.loads(done.stdout)["findings"]
    stops = [one["kind"] for one in findings if one["impact"] != "differs"]
    assert stops == ["zookeeper"], done.stdout
