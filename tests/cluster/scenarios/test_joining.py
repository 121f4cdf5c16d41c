"""Brokers that join a cluster: by its voters, formatted, from a snapshot, or not at all."""

import re

from ..admin import ask, partitions, require, until
from ..nodes import CorelogNode, Node, random_id
from ..plans import staged
from ..records import expect_numbers, send_all
from ..stage import Stage

ACLS = "org.apache.kafka.tools.AclCommand"
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
# User:alice may read the topic `secret` from any host.
ACL = {"resource_type": 2, "resource_name": "secret", "resource_pattern_type": 3,
       "principal": "User:alice", "host": "*", "operation": 3, "permission_type": 3}
SECURITY_DISABLED = 54
CONTROLLERS = 2
TRIMMING = {
    "metadata.log.max.record.bytes.between.snapshots": 4096,
    "metadata.log.segment.ms": 2000,
    "metadata.max.retention.ms": 1000,
}

REFUSALS = staged("refusals", quick=True, is_loaded=False, kinds=(), controller_settings=AUTHORIZER)
STATIC = staged("static", is_loaded=False, kinds=(), controllers=3, is_static=True)


def refusal(stage: Stage, node: Node, *parts: str) -> str:
    """The output of a broker that must exit with status 1, and print all of `parts`."""
    status, output = node.await_exit(), node.output()
    assert status == 1, f"{node} has ended with status {status}: {output[-400:]}"
    for part in parts:
        assert part in output, f"{node} does not print {part!r}: {output[-400:]}"
    stage.expect_errors(node, *map(re.escape, parts))
    return output


@REFUSALS
def test_default_features(stage: Stage) -> None:
    """The broker joins a cluster with Kafka's default features, and reports them."""
    broker = stage.cluster.add_broker("corelog")
    broker.start()
    versions = ask(
        broker, "ApiVersions", 4, client_software_name="test", client_software_version="1")
    names = {one.name for one in versions.finalized_features}
    assert {"share.version", "streams.version"} <= names, names


def first_broker(stage: Stage) -> Node:
    if not stage.cluster.brokers:
        test_default_features(stage)
    return stage.cluster.broker(1)


@REFUSALS
def test_acls(stage: Stage) -> None:
    """A broker creates no ACL, exits at one of the controllers, and starts only without any."""
    broker = first_broker(stage)
    result, = until(lambda: ask(broker, "CreateAcls", 3, creations=[ACL])).results
    assert result.error_code == SECURITY_DISABLED, f"{broker} responds to CreateAcls with {result}"
    # The topic follows any ACL in the metadata log, so a broker that lists it has met none.
    stage.admin.create("unguarded", [(broker.id,)])
    assert broker.is_running, f"{broker} has ended: {broker.output()[-400:]}"
    rule = ["--bootstrap-controller", stage.cluster.quorum, "--allow-principal", "User:alice",
            "--operation", "Read", "--topic", "secret"]
    stage.cluster.tool(ACLS, "--add", *rule)
    refusal(stage, broker, "has ACLs")
    broker.launch()
    assert broker.ready_line not in refusal(stage, broker, "has ACLs")
    stage.cluster.tool(ACLS, "--remove", "--force", *rule)
    broker.start()


@REFUSALS
def test_node_id_in_use(stage: Stage) -> None:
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


@staged("snapshot", is_loaded=False, kinds=("corelog", "corelog"), controller_settings=TRIMMING)
def test_trimmed_metadata(stage: Stage) -> None:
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


@STATIC
def test_voters(stage: Stage) -> None:
    """Brokers find the leader of a static quorum, and its successor."""
    cluster, admin = stage.cluster, stage.admin
    brokers = [cluster.add_broker("corelog") for _ in range(2)]
    cluster.start_all(brokers)
    first, second = (broker.id for broker in brokers)
    admin.create("voted", [(first,)])
    send_all(stage, "voted", range(3))
    active = admin.active_controller()
    active.kill()
    admin.reassign("voted", [(second, first)])
    expect_numbers(stage, "voted", list(range(3)))
    active.start()


def format_directory(node: Node, cluster_id: str) -> str:
    """Returns the `meta.properties` that `corelog format` writes."""
    assert isinstance(node, CorelogNode)
    node.format(cluster_id)
    return (node.data / "meta.properties").read_text()


@STATIC
def test_formatted(stage: Stage) -> None:
    """`corelog format` pins the cluster id: the broker joins that cluster and no other."""
    broker, other = stage.cluster.add_broker("corelog"), random_id()
    meta = broker.data / "meta.properties"

    def tell_id() -> None:
        """A controller that has just started refuses this until it has the metadata."""
        for node in stage.cluster.controllers:
            response = ask(node, "DescribeCluster", 1, endpoint_type=CONTROLLERS)
            require(response.error_code == 0, f"{node} responds with {response}")

    until(tell_id)
    written = format_directory(broker, other)
    broker.launch()
    refusal(stage, broker, other)
    assert meta.read_text() == written, f"the refused {broker} has changed {meta}"
    broker.wipe()
    written = format_directory(broker, stage.cluster.id)
    broker.start()
    stage.admin.create("formatted", [(broker.id,)])
    send_all(stage, "formatted", range(3))
    expect_numbers(stage, "formatted", list(range(3)))
    ids = re.findall(r"(?m)^(?:cluster|node|directory)\.id=.*", written)
    assert len(ids) == 3, f"corelog format has written {written}"
    assert set(ids) <= set(meta.read_text().splitlines()), f"{broker} has changed one of {ids}"
