"""`corelog migrate check` against Kafka 3.9 in ZooKeeper mode."""

import contextlib
import json
import subprocess
from pathlib import Path

import pytest

from ..nodes import Node
from ..scenarios.test_checking import UNHEALTHY
from .site import OLD_JVM, install_old_kafka
from .steps import COMMAND_S
from .zookeeper import ZooKeeper


class OldBroker(Node):
    kind = "java"
    ready_line = "[KafkaServer id=1] started"


@pytest.mark.soak
def test_check_names_zookeeper_mode(binary: Path, tmp_path: Path) -> None:
    install_old_kafka()
    with (contextlib.closing(ZooKeeper(1, tmp_path / "zookeeper")) as keeper,
          contextlib.closing(OldBroker(1, tmp_path / "broker")) as broker):
        keeper.configure()
        broker.settings = {"broker.id": broker.id, "log.dirs": broker.data,
                           "listeners": f"PLAINTEXT://{broker.address}",
                           "zookeeper.connect": keeper.address}
        broker.jvm = OLD_JVM
        keeper.start()
        broker.start()
        done = subprocess.run(
            [binary, "migrate", "check", "--bootstrap", broker.address, "-o", "json"],
            text=True, capture_output=True, check=False, timeout=COMMAND_S)
    assert done.returncode == UNHEALTHY, done.stdout + done.stderr
    findings = json.loads(done.stdout)["findings"]
    stops = [one["kind"] for one in findings if one["impact"] != "differs"]
    assert stops == ["zookeeper"], done.stdout
