"""The registry on a topic that others have filled: their schemas, their clients, and too much."""

import json
import os
import re
import signal

from confluent_kafka import Producer

from tests.clients.services.test_registry import create_topic, record, reference, register, walk
from tests.clients.suite.report import eventually, expect

SMALL = {"services.memory.bytes": "256MiB"}
# The process's memory limit grows with its two to four threads for schemas.
THREADS = min(max(len(os.sched_getaffinity(0)), 2), 4)
# About 260 KB in memory.
TAGS = {"tags": {f"f{number}": ["x"] for number in range(500)}}


def store(node, versions):
    """Writes version 1 of each subject as another registry does. `None` is a tombstone."""
    producer = Producer(node.kafka_config() | {"batch.num.messages": 1})
    for subject, value in versions:
        key = {"keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1}
        producer.produce("_schemas", value and json.dumps(value), json.dumps(key))
    expect(producer.flush(60), 0, "unsent records")


def has(text, *parts):
    expect([part for part in parts if part not in text], [], f"what is missing in {text}")


def restart(node, settings):
    node.kill()
    node.configure(settings)
    node.start()


def test_settings_and_old_clients(site):
    settings = {
        "schema.compatibility.level": "full_transitive",
        "schema.validate.new.schemas": "false",
        "schema.validate.fields": "true",
        "mode.mutability": "false",
        "schema.registry.legacy.responses": "true",
    }
    node = site.node("takeover-settings", settings)
    web, old, one = node.registry, record("a-b:int"), record("a:int", name="db-1.R")
    create_topic(node, "--config", "cleanup.policy=compact")
    store(node, [("old", old | {"id": 1})])
    # The fields of the classes that Confluent's client 6.1.1 reads these responses into.
    version = {"subject": "t-value", "version": 1, "id": 2}
    expect(register(web, "t-value", one), {"id": 2}, "a registration")
    text = {"schema": web.get("/schemas/ids/2/schema").body.decode()}
    expect(web.get("/schemas/ids/2").ok(), text, "a schema")
    expect(web.post("/subjects/t-value", one).ok(), version | text, "a lookup")
    expect(web.get("/config").ok(), {"compatibilityLevel": "FULL_TRANSITIVE"}, "the config")
    config = {"compatibilityLevel": "FULL_TRANSITIVE", "validateFields": True,
              "validateNewSchemas": False}
    expect(web.get("/config/t-value?defaultToGlobal=true").ok(), config, "the config that applies")
    reserved = record("a:int", metadata={"properties": {"confluent:reserved": "a"}})
    evolved = record("a-b:int", "c:int=0")
    rows = [
        ("POST /subjects/reserved/versions", reserved, 409),
        ("POST /subjects/old", old, {"id": 1}),
        ("PUT /mode", {"mode": "READONLY"}, 42205),
        ("GET /schemas/ids/1?format=resolved", old),
        ("POST /compatibility/subjects/old/versions", evolved, {"is_compatible": False}),
        ("POST /subjects/old/versions", evolved, 409),
        ("POST /subjects/old/versions?force=true", evolved, {"id": 3}),
    ]
    walk(web, rows)
    # The integration tests of confluent-kafka-python match these phrases.
    refusal = web.post("/subjects/t-value/versions", record("a:long", name="db-1.R")).error(409)
    has(refusal, "Schema being registered is incompatible with an earlier schema")
    refusal = web.get("/subjects/t-value/versions/a").error(42202)
    has(refusal, "The specified version 'a' is not a valid version id")
    node.cli("topic", "create", "t")
    node.cli("produce", "t", "--encode", "value", "--registry", web.url, input='{"a":1}')


def test_the_stated_version_wins(site):
    node = site.plain
    web, flags = node.registry, ("value", "--registry", node.registry.url)
    money, line = reference("M", "stated-money", 2), reference("L", "stated-line")
    register(web, "stated-money", record("cents:int", name="M"))
    register(web, "stated-money", record("cents:int", "unit:int=0", name="M"))
    register(web, "stated-line", record("m:M", name="L", references=reference("M", "stated-money")))
    register(web, "stated-value", record("total:M", references=line + money))
    node.cli("topic", "create", "stated", "--partitions", "1")
    value = {"total": {"cents": 1, "unit": 2}}
    node.cli("produce", "stated", "--encode", *flags, input=json.dumps(value))
    body = {"value_schema_id": web.get("/subjects/stated-value/versions/1").ok()["id"]}
    body["records"] = [{"value": value}]
    node.rest.post("/topics/stated", body, content_type="application/vnd.kafka.avro.v2+json").ok()
    lines = node.cli("consume", "stated", "--decode", *flags).splitlines()
    expect([json.loads(one) for one in lines], [value, value], "the records")


def test_one_user_cannot_fill_the_registry(site):
    node = site.node("takeover-room", SMALL, is_secured=True)
    alice, bob = (node.web("registry", user) for user in ("alice", "bob"))
    for user in ("alice", "bob"):
        node.allow(user, "--operation", "write", "--topic", user)

    # Another registry's schemas leave 4 MB of the room.
    create_topic(node, "--config", "cleanup.policy=compact")
    store(node, [(f"s{id}", record(notes=[[]] * 48_000, id=id)) for id in (1, 2, 3)])

    def fill(subject):
        for number in range(50):
            body = record(f"f{number}:int=0", metadata=TAGS)
            response = alice.post(f"/subjects/{subject}/versions", body)
            if response.status != 200:
                break
        return response.error(42209)

    has(fill("alice-value"), "subject 'alice-value' has used its share", "services.memory.bytes")
    node.await_log("has used its share")
    fill("alice-key")
    restart(node, SMALL)
    has(fill("alice"), "User:alice has used its share")
    has(node.attempt("cluster", "status").stdout, "the registry's schemas take")
    many = record(metadata={"tags": {f"f{number}": [] for number in range(10_000)}})
    has(bob.post("/subjects/bob/versions", many).error(42209), "fewer properties")
    node.cli("quota", "set", "--user", "bob", "producer_byte_rate=100")
    large = record("a:int", metadata=TAGS)
    first = register(bob, "bob", large)
    has(bob.post("/subjects/bob/versions", record("a:long")).error(42901), "producer_byte_rate")
    expect(register(bob, "bob", large), first, "a known schema beyond the quota")
    for query in ("", "?permanent=true"):
        node.registry.delete(f"/subjects/alice-value{query}").ok()
    register(alice, "alice", record("a:int=0"))


def test_an_oversized_topic(site):
    node = site.node("takeover-oversized", SMALL)
    last = 2 + 7 * THREADS
    web, names = node.registry, [f"s{number}" for number in range(1, last + 1)]
    create_topic(node, "--config", "cleanup.policy=compact")
    # Each counts as 45 MB, which is more than it takes.
    large = record(notes=[[]] * 50_000)
    store(node, [("s1", large | {"id": 1})])
    walk(web, [("GET /subjects", ["s1"])])
    store(node, [(name, large | {"id": int(name[1:])}) for name in names[1:]])
    node.await_log("set services.memory.bytes=")
    walk(web, [("GET /schemas/ids/1", {"id": 1}), (f"GET /schemas/ids/{last}", 50301)])
    restart(node, SMALL)
    refusal = web.get("/subjects").error(50302)
    (setting,) = re.findall(r"services.memory.bytes=(\w+)", refusal)
    eventually(lambda: setting in node.attempt("cluster", "status").stdout, True, "the status")
    node.rest.get("/topics").ok()
    expect(node.console.get("/").status, 200, "the console")
    expect(node.metric("corelog_services_restarts_total"), 0, "restarts")
    restart(node, {"services.memory.bytes": setting})
    expect(register(web, "new", record("a:int"))["id"], last + 1, "the next id")
    # Before compaction the deleted records are still in the log.
    store(node, [(name, None) for name in names[:-1]])
    restart(node, SMALL)
    walk(web, [("GET /subjects", ["new", names[-1]]), (f"GET /schemas/ids/{last}", record())])
    expect(register(web, "newer", record("b:int"))["id"], last + 2, "the next id")


def test_a_full_node_surveys_many_keys(site):
    """Beside a full state the survey has room for too few keys, so the node frees the state."""
    node = site.node("takeover-survey", SMALL)
    create_topic(node, "--config", "cleanup.policy=compact")
    producer = Producer(node.kafka_config())
    for number in range(12_000 * THREADS):
        key = {"keytype": "MODE", "subject": f"m{number}", "magic": 0}
        producer.produce("_schemas", '{"mode":"READONLY"}', json.dumps(key))
    expect(producer.flush(60), 0, "unsent records")
    del producer
    store(node, [("first", record(id=1))])
    eventually(lambda: node.registry.get("/subjects").json, ["first"], "the subjects")
    large = [(f"s{id}", record(notes=[[]] * 50_000, id=id)) for id in range(2, 4 + 7 * THREADS)]
    # A survey before the tombstones would rightly find the topic oversized.
    os.kill(child := node.child(), signal.SIGSTOP)
    try:
        store(node, large + [(name, None) for name, _ in large] + [("last", record(id=1))])
    finally:
        os.kill(child, signal.SIGCONT)
    eventually(lambda: node.registry.get("/subjects").json, ["first", "last"], "the subjects")
    walk(node.registry, [("GET /mode/m0", {"mode": "READONLY"})])
    expect(register(node.registry, "new", record("a:int"))["id"], len(large) + 2, "the next id")
    expect(node.metric("corelog_services_restarts_total"), 0, "restarts")
