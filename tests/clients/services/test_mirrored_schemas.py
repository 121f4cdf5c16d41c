"""The registry over a `_schemas` that a mirror writes, and after the mirror is sealed."""

import functools
import json

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from tests.clients.services.loss_support import own_node
from tests.clients.services.test_registry import (
    KARAPACE,
    create_topic,
    delete_topic,
    log_end,
    record,
    register,
    topics,
    walk,
)
from tests.clients.services.test_skipped_damage import compact_schemas
from tests.clients.services.test_takeover import has, store
from tests.clients.suite.report import eventually, expect

LEAP = 1_000_000


def new_id(node, subject):
    return register(node.registry, subject, record(name=subject.split(":")[-1]))["id"]


def schemas(node):
    response = node.registry.get("/schemas?deleted=true")
    return response.status == 200 and response.ok()


def follow(node, source):
    node.cli("mirror", "create", "site", "--from", source.bootstrap, "--topics", "_schemas")
    eventually(functools.partial(schemas, node), schemas(source), "the copied schemas")


def fill_source(node):
    """Records of three registries, with a log start above 0 and gaps."""
    create_topic(node, "--config", "deletion.protection=false")
    store(node, [("gone", record(id=1))])
    admin = AdminClient(node.kafka_config())
    for deletion in admin.delete_records([TopicPartition("_schemas", 0, 1)]).values():
        deletion.result(30)
    node.cli("config", "set", "topic", "_schemas", "cleanup.policy=compact")
    node.cli("produce", "_schemas", "-f", "json", input=KARAPACE.read_text())
    store(node, [("t-value", record("a:int", id=50))])
    compact_schemas(node)


def is_valid(node, schema_id):
    line = json.dumps({"value": "\0\0\0\0" + chr(schema_id)})
    return node.attempt("produce", "t", "-f", "json", input=line).returncode == 0


def serve_reads(standby, source):
    web, known = standby.registry, record("a:int")
    expect([is_valid(standby, one) for one in (50, 51)], [True, False], "the valid ids")
    register(source.registry, "t-value", record("a:int", "b:int=0"))
    eventually(lambda: is_valid(standby, 51), True, "a new schema's record")
    rows = [
        ("GET /subjects/t-value/versions/latest", {"id": 51}),
        ("POST /subjects/t-value", known, {"id": 50}),
        ("POST /subjects/t-value/versions", known, {"id": 50}),
    ]
    walk(web, rows)
    changes = [
        ("POST", "/subjects/new/versions", known),
        ("DELETE", "/subjects/t-value"),
        ("DELETE", "/subjects/t-value/versions/1"),
        ("PUT", "/config", {"compatibility": "FORWARD"}),
        ("DELETE", "/config"),
        ("PUT", "/mode", {"mode": "READONLY"}),
    ]
    for change in changes:
        has(web.request(*change).error(42205), "read-only", "corelog mirror promote site")


def test_a_standby_and_two_failovers(site):
    with own_node(site, "east") as east, own_node(site, "west") as west:
        fill_source(east)
        west.cli("topic", "create", "t", "--config", "confluent.value.schema.validation=true")
        expect((schemas(west), is_valid(west, 50)), ([], False), "an empty registry")
        assert "_schemas" not in topics(west), "a read has created the topic"
        follow(west, east)
        serve_reads(west, east)

        west.cli("mirror", "failover", "site")
        expect((schemas(west), log_end(west)), (schemas(east), log_end(east)), "the log")
        expect((new_id(east, "lost"), new_id(west, "a")), (52, LEAP + 52), "the ids")
        west.kill()
        west.start()
        expect((new_id(west, "b"), new_id(west, ":.c:b")), (LEAP + 53, LEAP + 1), "the ids")

        # East fails over and changes nothing, so the leap is left to the promoted copy.
        delete_topic(east)
        follow(east, west)
        east.cli("mirror", "failover", "site")
        delete_topic(west)
        west.cli("mirror", "delete", "site")
        follow(west, east)
        west.cli("mirror", "promote", "site")
        expect(new_id(west, "c"), 2 * LEAP + 54, "the id after the second failover")
