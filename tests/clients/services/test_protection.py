"""`deletion.protection`, on a single node, in a cluster, at a controller and under a mirror."""

import functools
import json

from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient

from tests.clients.differential.connection import Connection
from tests.clients.services.nodes import PATIENT
from tests.clients.services.test_queues import ask, fill
from tests.clients.services.test_registry import record, register
from tests.clients.services.test_takeover import has
from tests.clients.suite.report import eventually, expect

ON, OFF = "deletion.protection=true", "deletion.protection=false"
INVALID_CONFIG, POLICY_VIOLATION, DELETION_DISABLED = 40, 44, 73
TOPIC, BROKER = 2, 4
HOUR = 3_600_000
SETTINGS = {"log.retention.ms": HOUR}
TOPICS = {
    "plain": (),
    "own": (f"retention.ms={2 * HOUR}",),
    "table": ("cleanup.policy=compact",),
}
# A name without a value is unset.
CHANGES = (
    (TOPIC, "plain", "retention.ms=1000", POLICY_VIOLATION),
    (TOPIC, "plain", "retention.bytes=1000000", POLICY_VIOLATION),
    (TOPIC, "plain", "cleanup.policy=compact", POLICY_VIOLATION),
    (TOPIC, "plain", f"{OFF} retention.ms=1000", POLICY_VIOLATION),
    (TOPIC, "plain", "deletion.protection retention.ms=1000", POLICY_VIOLATION),
    (TOPIC, "plain", "retention.ms=soon", INVALID_CONFIG),
    (TOPIC, "plain", f"retention.ms={HOUR + 1} segment.ms=1000", 0),
    (TOPIC, "plain", "cleanup.policy=", 0),
    (TOPIC, "own", f"retention.ms={2 * HOUR - 1}", POLICY_VIOLATION),
    (TOPIC, "own", "retention.ms", POLICY_VIOLATION),
    (TOPIC, "own", "retention.ms=-1", 0),
    (TOPIC, "table", "cleanup.policy=compact,delete", POLICY_VIOLATION),
    (TOPIC, "table", "cleanup.policy", POLICY_VIOLATION),
    (TOPIC, "table", "delete.retention.ms=0", POLICY_VIOLATION),
    (BROKER, "", "log.retention.ms=1000", POLICY_VIOLATION),
    (BROKER, "", "log.retention.bytes=1000", POLICY_VIOLATION),
    (BROKER, "", "log.cleanup.policy=compact", POLICY_VIOLATION),
    (BROKER, "1", "log.retention.ms=1000", POLICY_VIOLATION),
    (BROKER, "", f"log.retention.ms={3 * HOUR}", 0),
)


def connect(node, listener="client"):
    return Connection(("127.0.0.1", node.ports[listener]))


def create(node, name, *configs):
    node.cli("topic", "create", name, "--partitions", "1", *(f"--config={one}" for one in configs))


def alter(connection, kind, name, changes, is_dry=True):
    pairs = [one.partition("=") for one in changes.split()]
    configs = [dict(Name=key, ConfigOperation=0 if sign else 1, Value=value if sign else None)
               for key, sign, value in pairs]
    resources = [dict(ResourceType=kind, ResourceName=name, Configs=configs)]
    answer = connection.send("IncrementalAlterConfigs", 1, Resources=resources, ValidateOnly=is_dry)
    return answer["Responses"][0]


def replace(connection, name, configs):
    """The legacy AlterConfigs, which unsets what it does not name."""
    pairs = [dict(Name=key, Value=str(value)) for key, value in configs.items()]
    resources = [dict(ResourceType=TOPIC, ResourceName=name, Configs=pairs)]
    return connection.send("AlterConfigs", 2, Resources=resources)["Responses"][0]["ErrorCode"]


def delete(connection, *names):
    topics = [dict(Name=name) for name in names]
    answer = connection.send("DeleteTopics", 6, Topics=topics, TimeoutMs=60_000)
    return {one["Name"]: one["ErrorCode"] for one in answer["Responses"]}


def delete_by_id(connection, node, name):
    found = connect(node).send("Metadata", 12, Topics=[dict(Name=name)])["Topics"][0]
    topics = [dict(Name=None, TopicId=found["TopicId"])]
    return connection.send("DeleteTopics", 6, Topics=topics, TimeoutMs=60_000)["Responses"][0]


def trim(connection, name):
    topics = [dict(Name=name, Partitions=[dict(PartitionIndex=0, Offset=-1)])]
    answer = connection.send("DeleteRecords", 2, Topics=topics, TimeoutMs=60_000)
    return answer["Topics"][0]["Partitions"][0]["ErrorCode"]


def protection(node, name):
    configs = ask(node, "config", "get", "topic", name, "--all")["configs"]
    return next((one["value"] for one in configs if one["name"] == "deletion.protection"), None)


def protect_topics(node):
    for name, configs in TOPICS.items():
        create(node, name, ON, *configs)
    fill(node, "plain", range(3))
    connection = connect(node)
    for kind, name, changes, code in CHANGES:
        answer = alter(connection, kind, name, changes, is_dry=code == 0)
        expect(answer["ErrorCode"], code, f"{changes} of {name}: {answer['ErrorMessage']}")
        if code == POLICY_VIOLATION:
            has(answer["ErrorMessage"], OFF)

    expect(replace(connection, "own", {"segment.ms": 5000}), POLICY_VIOLATION, "a lost override")
    expect(replace(connection, "own", {"retention.ms": 3 * HOUR}), 0, "a longer retention")
    create(node, "free")
    expect([protection(node, name) for name in ("own", "free")], ["true", None], "the configs")
    results = delete(connection, "own", "free", "plain")
    expect(results, {"own": DELETION_DISABLED, "free": 0, "plain": DELETION_DISABLED}, "deletions")
    by_id = delete_by_id(connection, node, "plain")
    expect(by_id["ErrorCode"], DELETION_DISABLED, "a deletion by id")
    has(by_id["ErrorMessage"], OFF)
    expect(trim(connection, "plain"), POLICY_VIOLATION, "a deletion of records")
    has(node.attempt("topic", "delete-records", "plain", "--before", "end").stderr, OFF)
    admin = AdminClient(node.kafka_config())
    refusal = admin.delete_topics(["plain"])["plain"].exception(60).args[0]
    expect(refusal.code(), KafkaError.TOPIC_DELETION_DISABLED, "librdkafka's error")
    expect(node.cli("consume", "plain").split(), ["0", "1", "2"], "the records")


def protect_schemas(node):
    connection = connect(node)
    create(node, "_schemas", "cleanup.policy=compact")
    node.cli("topic", "delete", "_schemas", "--yes")
    register(node.registry, "s", record())
    create(node, "free")
    expect(protection(node, "_schemas"), "true", "the described config")
    results = delete(connection, "_schemas", "free")
    expect(results, {"_schemas": DELETION_DISABLED, "free": 0}, "deletions")
    has(delete_by_id(connection, node, "_schemas")["ErrorMessage"], "schemas", OFF)
    to_delete = functools.partial(alter, connection, TOPIC, "_schemas", "cleanup.policy=delete")
    expect(to_delete()["ErrorCode"], POLICY_VIOLATION, "a policy that deletes schemas")
    node.registry.delete("/subjects/s").ok()
    expect(delete(connection, "_schemas"), {"_schemas": DELETION_DISABLED}, "after a soft delete")
    node.registry.delete("/subjects/s?permanent=true").ok()
    expect(to_delete()["ErrorCode"], 0, "the same without schemas")
    register(node.registry, "s", record())


def lift(node):
    for name in ("plain", "_schemas"):
        node.cli("topic", "alter", name, "--config", OFF)
    node.cli("topic", "delete-records", "plain", "--before", "1")
    node.cli("topic", "alter", "plain", "--config", "retention.ms=1000")
    node.cli("config", "set", "broker", "all", "log.retention.ms=1000")
    expect(delete(connect(node), "plain", "_schemas"), {"plain": 0, "_schemas": 0}, "deletions")


def test_a_single_node(site):
    node = site.node("protected", SETTINGS | {"remote.log.storage.system.enable": "true"})
    protect_topics(node)
    protect_schemas(node)
    create(node, "tiered", ON, "remote.storage.enable=true", "retention.ms=-1")
    untiering = "remote.storage.enable=false remote.log.delete.on.disable=true"
    has(alter(connect(node), TOPIC, "tiered", untiering)["ErrorMessage"], "object store", OFF)

    cluster = node.rest.get("/v3/clusters").ok()["data"][0]["cluster_id"]
    topic = f"/v3/clusters/{cluster}/topics/plain"
    shorter = node.rest.request("PUT", f"{topic}/configs/retention.ms", {"value": "1"})
    for response in (node.rest.delete(topic), shorter):
        expect(response.status, 400, "the proxy's status")
        has(json.loads(response.body)["message"], OFF)
    lift(node)


def test_a_cluster_and_its_controller(site):
    nodes = site.new_cluster("protected", PATIENT | SETTINGS, is_secured=False)
    protect_topics(nodes[0])
    protect_schemas(nodes[0])
    has(nodes[0].attempt("feature", "downgrade", "corelog.version=0").stderr, "deletion.protection")

    status = json.loads(nodes[0].attempt("cluster", "status", "-o", "json").stdout)
    controller = connect(nodes[status["quorum"]["leader"] - 1], "controller")
    results = delete(controller, "plain", "_schemas")
    expect(results, dict.fromkeys(("plain", "_schemas"), DELETION_DISABLED), "deletions")
    for kind, name, changes, code in CHANGES:
        if code == POLICY_VIOLATION:
            answer = alter(controller, kind, name, changes, is_dry=False)
            expect(answer["ErrorCode"], code, f"{changes} of {name} at the controller")
    expect(alter(controller, TOPIC, "own", "retention.ms=-1")["ErrorCode"], 0, "a longer retention")
    lift(nodes[0])


def test_a_copy_is_protected_and_follows_its_source(site):
    source, copy = site.node("source"), site.node("copy")
    create(source, "t", ON)
    fill(source, "t", range(3))
    copy.cli("mirror", "create", "m", "--from", source.bootstrap, "--topics", "t")

    def state():
        done = copy.attempt("topic", "describe", "t", "-o", "json")
        if done.returncode:
            return done.stderr
        topic = json.loads(done.stdout)
        configs = {one["name"]: one["value"] for one in topic["configs"]}
        (partition,) = topic["partitions"]
        return partition["earliest"], partition["latest"], configs.get("retention.ms")

    eventually(state, (0, 3, None), "the copy")
    expect(delete(connect(copy), "t"), {"t": DELETION_DISABLED}, "the deletion of the copy")
    copy.cli("mirror", "pause", "m")
    source.cli("topic", "alter", "t", "--config", OFF)
    source.cli("topic", "delete-records", "t", "--before", "2")
    source.cli("topic", "alter", "t", "--config", ON, "--config", f"retention.ms={HOUR}")
    copy.cli("mirror", "resume", "m")
    eventually(state, (2, 3, str(HOUR)), "the copy")
    expect(protection(copy, "t"), "true", "the copy's config")
