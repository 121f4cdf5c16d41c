"""Brokers that join a cluster: from a snapshot, or not at all."""

import re
import shlex

from report import Report

from .admin import ask, partitions, require, until
from .nodes import Node
from .scenarios import expect_numbers, send_all
from .stage import Options, Stage

FEATURES = "org.apache.kafka.tools.FeatureCommand"
ACLS = "org.apache.kafka.tools.AclCommand"
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
TRIMMING = {
    "metadata.log.max.record.bytes.between.snapshots": 4096,
    "metadata.log.segment.ms": 2000,
    "metadata.max.retention.ms": 1000,
}


def refusal(stage: Stage, node: Node, *parts: str) -> str:
    """The output of a broker that must exit with status 1, and print all of `parts`."""
    status, output = node.await_exit(), node.output()
    assert status == 1, f"{node} has ended with status {status}: {output[-400:]}"
    for part in parts:
        assert part in output, f"{node} does not print {part!r}: {output[-400:]}"
    stage.expect_errors(node, *map(re.escape, parts))
    return output


def unsupported_features(stage: Stage) -> None:
    """With Kafka's default features the broker refuses, and the command that it prints helps."""
    broker = stage.cluster.add_broker("corelog")
    broker.launch()
    command = re.search("`kafka-features (.*?)`", refusal(stage, broker, "share.version=1"))
    assert command, f"{broker} prints no command: {broker.output()[-400:]}"
    stage.cluster.tool(FEATURES, *shlex.split(command[1]))
    broker.start()


def first_broker(stage: Stage) -> Node:
    if not stage.cluster.brokers:
        unsupported_features(stage)
    return stage.cluster.broker(1)


def acls(stage: Stage) -> None:
    """A running broker exits at the first ACL, and starts only once there is none."""
    broker = first_broker(stage)
    rule = ["--bootstrap-controller", stage.cluster.quorum, "--allow-principal", "User:alice",
            "--operation", "Read", "--topic", "secret"]
    stage.cluster.tool(ACLS, "--add", *rule)
    refusal(stage, broker, "has ACLs")
    broker.launch()
    assert broker.ready_line not in refusal(stage, broker, "has ACLs")
    stage.cluster.tool(ACLS, "--remove", "--force", *rule)
    broker.start()


def node_id_in_use(stage: Stage) -> None:
    """The second broker gives up, and the first keeps its registration."""
    broker = first_broker(stage)
    twin = stage.cluster.add_broker("corelog", node_id=broker.id)
    twin.settings["initial.broker.registration.timeout.ms"] = 8000
    twin.launch()
    refusal(stage, twin, f"node id 1 is in use by a running broker at {broker.address}")
    stage.check_logs()
    stage.cluster.brokers.remove(twin)
    twin.close()
    listed = until(lambda: ask(broker, "Metadata", 9, topics=[]).brokers)
    assert [one.port for one in listed] == [broker.port], f"the brokers are {listed}"


def trimmed_metadata(stage: Stage) -> None:
    """A new broker, and one whose metadata log ends below the controllers' log start offset."""
    cluster, admin = stage.cluster, stage.admin
    admin.create("kept", [(1, 2)])
    admin.create("deleted", [(1, 2)])
    send_all(stage, "kept", range(3))
    absent = cluster.broker(2)
    absent.stop()
    stopped_at = admin.quorum().high_watermark
    admin.delete("deleted")
    send_all(stage, "kept", range(3, 6))
    numbers = iter(range(1000))

    def trim() -> None:
        """The controller looks for segments to delete once a minute."""
        segments = (cluster.controllers[0].data / "__cluster_metadata-0").glob("*.log")
        start = min(int(segment.stem) for segment in segments)
        if start <= stopped_at and (number := next(numbers)) % 10 == 0:
            admin.create(f"filler-{number}", [(1,)] * 10)
        require(start > stopped_at, f"the metadata log starts at offset {start}")

    until(trim, 200)
    joining = [absent, cluster.add_broker("corelog")]
    cluster.start_all(joining)
    admin.reassign("kept", [(3, 2, 1)])
    expect_numbers(stage, "kept", list(range(6)))
    for broker in joining:
        assert "installed a snapshot" in broker.output(), f"{broker} has installed no snapshot"
        broker.kill()
        broker.start()
        expected = admin.settle()
        assert until(lambda broker=broker: partitions(broker)) == expected
        assert all(one.topic != "deleted" for one in expected)
    expect_numbers(stage, "kept", list(range(6)))


def run_refusals(report: Report, options: Options) -> None:
    with Stage(report, options, "refusals", is_loaded=False, kinds=(), controllers=1, features=(),
               controller_settings=AUTHORIZER) as stage:
        stage.test("unsupported-features", unsupported_features)
        stage.test("acls", acls)
        stage.test("node-id-in-use", node_id_in_use)


def run_snapshot(report: Report, options: Options) -> None:
    with Stage(report, options, "snapshot", is_loaded=False, kinds=("corelog", "corelog"),
               controllers=1, controller_settings=TRIMMING) as stage:
        stage.test("trimmed-metadata", trimmed_metadata)
