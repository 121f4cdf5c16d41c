"""`corelog migrate check` against a secured Kafka cluster with planted problems."""

import json
import re
import shlex
import struct
import subprocess
from typing import Any

from ..admin import GROUP, ask, connect, require, until
from ..commands import FEATURES
from ..launch import CORELOG
from ..plans import staged
from ..records import expect_denied, expect_numbers, send_all
from ..security import ADMIN, STRANGER
from ..stage import Stage

UNHEALTHY = 10
BROKER = 4
SHARE_GROUP_HEARTBEAT = 76
BLANK = "${FILL:IN}"
SETTINGS = {
    "queued.max.requests": 77,
    "num.partitions": 7,
    "metric.reporters": "org.apache.kafka.common.metrics.JmxReporter",
    "offsets.topic.replication.factor": 1,
    "group.share.session.timeout.ms": 60_000,
}
# Without idle records, the metadata log grows only with a change.
QUIET = {"metadata.max.idle.interval.ms": 0, "broker.session.timeout.ms": 30_000}
PLANTED = [
    ("stops_controllers", "metadata_version", "is 29"),
    ("differs", "static_quorum", "kraft.version"),
    ("differs", "plugin", "JmxReporter"),
    ("differs", "ignored_setting", "queued.max.requests"),
    ("differs", "hidden_setting", "controller 101"),
    ("differs", "setting", "log.preallocate"),
    ("differs", "broker_config", "max.connections"),
    ("differs", "topic_config", "index.interval.bytes"),
]


def login(stage: Stage, user: str = ADMIN) -> list[str]:
    assert stage.cluster.security
    return ["--command-config", str(stage.cluster.security.properties(user))]


def check(stage: Stage, status: int, *flags: str, user: str = ADMIN) -> str:
    done = subprocess.run(
        [stage.cluster.binary, "migrate", "check", "--bootstrap", stage.cluster.bootstrap,
         *login(stage, user), *flags], text=True, capture_output=True, check=False, timeout=120)
    stage.note(done.stdout + done.stderr)
    require(done.returncode == status, f"status {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def expect(stage: Stage, *expected: tuple[str, str, str], user: str = ADMIN) -> Any:
    """The findings. Each of `expected` is the impact, the kind and some text of one."""
    findings = json.loads(check(stage, UNHEALTHY, "-o", "json", user=user))["findings"]
    for impact, kind, text in expected:
        require(any((one["impact"], one["kind"]) == (impact, kind) and text in str(one)
                    for one in findings), f"no {kind} with {text!r} in {findings}")
    return findings


def compact(text: str) -> bytes:
    return bytes([len(text) + 1]) + text.encode()


def share(stage: Stage, epoch: int) -> None:
    """Joins a share group with epoch 0, and leaves it with -1."""
    group = "queue"
    # The Python client lacks this API. The request has no rack, and one topic.
    request = (struct.pack(">hhihx", SHARE_GROUP_HEARTBEAT, 1, 1, 0) + compact(group)
               + compact("member") + struct.pack(">ixb", epoch, 2) + compact("absent") + b"\0")
    with connect(stage.admin.coordinator(group, GROUP)) as link, link.makefile("rb") as stream:
        link.sendall(struct.pack(">i", len(request)) + request)
        code, = struct.unpack(">13xh", stream.read(15))
    require(code == 0, f"ShareGroupHeartbeat has error {code}")


def plant(stage: Stage) -> None:
    stage.admin.create("planted", [(1,)], index_interval_bytes=5)
    send_all(stage, "planted", range(3))
    for broker, name, value in [("", "log.preallocate", "true"), ("1", "max.connections", "999")]:
        configs = [{"name": name, "config_operation": 0, "value": value}]
        ask(stage.cluster.broker(1), "IncrementalAlterConfigs", 1, resources=[
            {"resource_type": BROKER, "resource_name": broker, "configs": configs}])
    until(lambda: share(stage, 0))


def start_from(stage: Stage, text: str) -> None:
    """Fills in the marked values, and adds only the small sizes and the HTTP port of a test."""
    written = dict(re.findall(r"(?m)^([^#=\n]+)=(.*)", text))
    assert (written["node.id"], written["num.partitions"]) == ("102", "7"), text
    broker = stage.cluster.add_broker("corelog", 102)
    marked = [name for name, value in written.items() if value == BLANK]
    assert {"log.dirs", "listeners", "super.users", "ssl.keystore.location"} <= set(marked), text
    filled = {name: broker.settings[name] for name in [*marked, *CORELOG, "http.listener"]}
    broker.settings = written | filled
    broker.start()
    stage.admin.reassign("planted", [(broker.id, 1)])
    expect_numbers(stage, "planted", list(range(3)))
    expect_denied(stage.cluster, broker, "planted")


@staged("checking", is_checked=False, is_loaded=False, kinds=("java",), is_static=True,
        security="SSL", features=("metadata.version=29",), settings=SETTINGS,
        controller_settings=QUIET)
def test_planted(stage: Stage) -> None:
    cluster, file = stage.cluster, stage.cluster.directory / "new.properties"
    plant(stage)
    findings = until(lambda: expect(stage, *PLANTED), 20)
    before = stage.admin.quorum().high_watermark
    report = check(stage, UNHEALTHY, "--write-config", str(file))
    remarks = re.sub(r"(?m)^features: .*", "", report)
    assert "group queue" not in remarks and "share.version" not in remarks, report
    text = file.read_text()
    file.write_text("kept")
    check(stage, 1, "--write-config", str(file))
    assert file.read_text() == "kept"
    expect(stage, ("unknown", "unread", "DESCRIBE_CONFIGS"), user=STRANGER)
    assert stage.admin.quorum().high_watermark == before, "the metadata have changed"

    share(stage, -1)
    for command in re.findall("`kafka-features (.*?)`", str(findings)):
        cluster.tool(FEATURES, *login(stage), *shlex.split(command))
    until(lambda: check(stage, 0), 20)
    stage.note(text)
    start_from(stage, text)
    corelog = cluster.brokers[-1]
    cluster.brokers.reverse()
    nodes = json.loads(check(stage, 0, "-o", "json"))["nodes"]
    assert [one["software"] for one in nodes] == ["Kafka 4.3", "Corelog", "Kafka 4.3"], nodes
    corelog.stop()
    expect(stage, ("unknown", "unread", f"broker {corelog.id}"))
