"""The schema registry's routes, its topic and its rights.

`inputs/karapace.jsonl` has the records that Karapace 6.2 wrote for invented schemas.
"""

import concurrent.futures
import json
import pathlib
import signal
import socket
import struct
import time
import urllib.parse

from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient

from tests.clients.services import test_cli
from tests.clients.suite.report import eventually, expect

KARAPACE = pathlib.Path(__file__).with_name("inputs") / "karapace.jsonl"
V1_JSON = "application/vnd.schemaregistry.v1+json"


def record(*fields, name="R", **more):
    """The body for an Avro record with fields such as `a:int`, and `b:int=0` with a default."""
    parts = [field.replace("=", ":").split(":") for field in fields]
    fields = [{"name": n, "type": t} | ({"default": 0} if d else {}) for n, t, *d in parts]
    schema = {"type": "record", "name": name, "fields": fields}
    return {"schema": json.dumps(schema, separators=(",", ":"))} | more


def reference(name, subject, version=1):
    return [{"name": name, "subject": subject, "version": version}]


def path(subject):
    return "/subjects/" + urllib.parse.quote(subject, safe="")


def register(web, subject, body):
    return web.post(f"{path(subject)}/versions", body).ok()


def walk(web, rows):
    """Each row is a request, its body if any, and the response's JSON or an error code."""
    for request, *body, wanted in rows:
        response = web.request(*request.split(), *body)
        if isinstance(wanted, int) and wanted >= 400:
            response.error(wanted)
        elif isinstance(wanted, dict):
            expect({name: response.ok().get(name) for name in wanted}, wanted, request)
        else:
            expect(response.ok(), wanted, request)


def log_end(node):
    consumer = Consumer(node.kafka_config() | {"group.id": "registry-end"})
    try:
        return consumer.get_watermark_offsets(TopicPartition("_schemas", 0), timeout=30)[1]
    finally:
        consumer.close()


def topics(node):
    admin = AdminClient(node.kafka_config())
    return admin.list_topics(timeout=30).topics


def test_routes(site):
    node = site.node("registry-routes")
    web = node.registry
    one, two, bad = record("a:int"), record("a:int", "b:int=0"), record("a:string")
    walk(web, [("GET /subjects", []), ("GET /schemas/ids/1", 40403), ("GET /status/ready", {})])
    expect("_schemas" in topics(node), False, "a topic after reads")
    first = register(web, "dir/a", one | {"unknown": 1, "metadata": None})
    expect(list(first), ["id", "version", "guid", "schemaType", "schema"], "the fields")
    guid, s = first["guid"], path("dir/a")
    user = record("r:R", name="U", references=reference("R", "dir/a", -1))
    rows = [
        ("GET /", {}),
        ("POST /", {}),
        ("GET /schemas/types/", ["JSON", "PROTOBUF", "AVRO"]),
        (f"POST {s}/versions?normalize=False", two, {"id": 2, "version": 2}),
        (f"POST {s}/versions", one, {"id": 1, "version": 1}),
        (f"POST {s}/versions", bad, 409),
        ("POST /subjects/b/versions", one, {"id": 1, "version": 1}),
        ("POST /subjects/u/versions", user, {"id": 3, "references": reference("R", "dir/a", 2)}),
        ("GET /subjects", ["b", "dir/a", "u"]),
        ("GET /subjects?offset=1&limit=1", ["dir/a"]),
        ("GET /subjects?subjectPrefix=dir", ["dir/a"]),
        (f"GET {s}/versions", [1, 2]),
        (f"GET {s}/versions/latest", {"subject": "dir/a", "id": 2, "schemaType": "AVRO"} | two),
        (f"GET {s}/versions/-1/schema", json.loads(two["schema"])),
        (f"GET {s}/versions/2/referencedby", [3]),
        (f"GET {s}/versions/3", 40402),
        (f"GET {s}/versions/0", 42202),
        ("GET /subjects/none/versions/1", 40401),
        (f"POST {s}", one, {"subject": "dir/a", "version": 1, "id": 1, "guid": guid}),
        (f"POST {s}", bad, 40403),
        ("POST /subjects/none", one, 40401),
        ("GET /schemas/ids/1?fetchMaxId=true", {"id": 1, "guid": guid, "maxId": 3} | one),
        ("GET /schemas/ids/1/schema", json.loads(one["schema"])),
        ("GET /schemas/ids/1/subjects", ["b", "dir/a"]),
        ("GET /schemas/ids/2/versions", [{"subject": "dir/a", "version": 2}]),
        (f"GET /schemas/guids/{guid}", {"subject": None} | one),
        (f"GET /schemas/guids/{guid}/ids", [{"context": ".", "id": 1}]),
        (f"POST /compatibility{s}/versions/latest", one, {"is_compatible": True, "messages": None}),
        (f"POST /compatibility{s}/versions", bad, {"is_compatible": False}),
        (f"POST /compatibility{s}/versions/9", one, 40402),
        ("POST /compatibility/subjects/none/versions/latest", one, {"is_compatible": True}),
        ("GET /associations/resources/-/orders?resourceType=topic", []),
        ("GET /v1/metadata/deployment", {"attributes": []}),
    ]
    walk(web, rows)
    verdict = web.post(f"/compatibility{s}/versions/1?verbose=True", bad).ok()
    expect([word in verdict["messages"][0] for word in ("string", "int")], [True] * 2, verdict)
    resolved = web.get("/schemas/ids/3?format=resolved").ok()["schema"]
    expect(json.loads(resolved)["fields"][0]["type"]["name"], "R", "a resolved reference")
    listed = web.get("/schemas?latestOnly=true").ok()
    expect([(it["subject"], it["id"]) for it in listed], [("b", 1), ("dir/a", 2), ("u", 3)], "list")
    expect(sorted(web.get("/v1/metadata/version").ok()), ["commitId", "version"], "the version")
    expect(len(web.get("/v1/metadata/id").ok()["scope"]["clusters"]), 2, "the clusters")
    for accept, wanted in [("*/*", V1_JSON), ("application/json", "application/json")]:
        for route in ("/subjects", "/nowhere"):
            found = web.get(route, headers={"Accept": accept}).headers["Content-Type"]
            expect(found, wanted, f"the media type of {route}")
    walk(web, deletes(s) + configs() + modes() + contexts())
    web.delete("/contexts/.c").ok(204)
    state = ["/schemas?deleted=true&subjectPrefix=:*:", "/contexts", "/config", "/mode/imported"]
    before = [web.get(route).ok() for route in state]
    node.broker.restart()
    expect([web.get(route).ok() for route in state], before, "the state after a restart")


def deletes(s):
    return [
        (f"DELETE {s}/versions/2", 42206),
        ("DELETE /subjects/u?permanent=true", 40405),
        ("DELETE /subjects/u", [1]),
        ("GET /subjects?deletedOnly=true", ["u"]),
        ("GET /schemas/ids/3", {"subject": "u", "deleted": True}),
        ("DELETE /subjects/u?permanent=True", [1]),
        ("GET /schemas/ids/3", 40403),
        (f"DELETE {s}/versions/latest", 2),
        (f"GET {s}/versions?deleted=true&deletedAsNegative=true", [1, -2]),
        (f"GET {s}/versions/2?deleted=true", {"id": 2}),
        (f"DELETE {s}/versions/2?permanent=true", 2),
    ]


def configs():
    rules = {"domainRules": [{"name": "r", "kind": "CONDITION", "mode": "WRITE", "type": "CEL"}]}
    contract = record("c:int", metadata={"properties": {"k": "v"}}, ruleSet=rules)
    return [
        ("GET /config", {"compatibilityLevel": "BACKWARD"}),
        ("PUT /config", {"compatibility": "FULL"}, {"compatibility": "FULL"}),
        ("GET /config/b", 40408),
        ("GET /config/b?defaultToGlobal=true", {"compatibilityLevel": "FULL"}),
        ("PUT /config/b", {"compatibility": "NONE"}, {"compatibility": "NONE"}),
        ("POST /subjects/b/versions", contract, {"id": 4, "metadata": contract["metadata"]}),
        ("GET /subjects/b/metadata?key=k&value=v", {"version": 2}),
        ("GET /subjects/b/metadata?key=k&value=w", 40403),
        ("GET /schemas?ruleType=JSONATA", []),
        ("DELETE /config/b", {"compatibilityLevel": "NONE"}),
        ("DELETE /config/b", 40401),
        ("PUT /config/other", {"alias": "b"}, {"alias": "b"}),
        ("GET /subjects/other/versions/1", {"subject": "b"}),
    ]


def modes():
    imported = record("i:int", id=90, version=4)
    return [
        ("GET /mode", {"mode": "READWRITE"}),
        ("GET /mode/imported", 40409),
        ("PUT /mode", {"mode": "IMPORT"}, 42205),
        ("PUT /mode/imported", {"mode": "IMPORT"}, {"mode": "IMPORT"}),
        ("POST /subjects/imported/versions", imported, {"id": 90, "version": 4}),
        ("PUT /mode", {"mode": "READONLY"}, {"mode": "READONLY"}),
        ("POST /subjects/new/versions", record("n:int"), 42205),
        ("DELETE /mode", {"mode": "READONLY"}),
        ("POST /subjects/new/versions", record("n:int"), {"id": 91}),
        ("PUT /mode/new", {"mode": "readonly"}, {"mode": "READONLY"}),
        ("PUT /mode/new", {"mode": None}, {"mode": None}),
        ("GET /mode/new", 40409),
        ("PUT /mode", {"mode": "READONLY"}, {"mode": "READONLY"}),
        ("PUT /mode?force=true", {"mode": None}, {"mode": None}),
        ("GET /mode", {"mode": "READWRITE"}),
    ]


def contexts():
    return [
        ("POST /contexts/.c/subjects/only/versions", record("z:int"), {"id": 1}),
        ("GET /contexts", [".", ".c"]),
        ("GET /contexts/c/subjects", [":.c:only"]),
        ("GET /subjects?subjectPrefix=:*:on", [":.c:only"]),
        ("GET /contexts/.c/schemas/ids/1", record("z:int")),
        ("GET /schemas/ids/1?subject=only", record("z:int")),
        ("GET /schemas/ids/1?subject=elsewhere", record("a:int")),
        ("GET /subjects/only/versions/1", {"subject": ":.c:only"}),
        ("PUT /contexts/.c/config", {"compatibility": "NONE"}, {"compatibility": "NONE"}),
        ("GET /config/:.c:only?defaultToGlobal=true", {"compatibilityLevel": "NONE"}),
        ("DELETE /contexts/.c", 42211),
        ("DELETE /subjects/:.c:only", [1]),
        ("DELETE /subjects/:.c:only?permanent=true", [1]),
    ]


# The live and the soft-deleted versions, each with its id.
TAKEN_OVER = {
    "crew-value": ({2: 15}, {1: 14}),
    "ferry.Port": ({1: 5}, {}),
    "ferry/position.proto": ({1: 7}, {}),
    "ferry/vessel.proto": ({1: 8}, {}),
    "fuel-value": ({2: 17}, {}),
    "menus-value": ({}, {1: 13}),
    "refunds-value": ({1: 2}, {}),
    "routes-value": ({1: 6}, {}),
    "sailings-value": ({1: 9, 2: 10}, {}),
    "tickets-key": ({1: 1}, {}),
    "tickets-value": ({1: 2, 3: 4}, {2: 3}),
    "weather-value": ({1: 11, 2: 12}, {}),
}


def create_topic(node, *flags, partitions="1"):
    node.cli("topic", "create", "_schemas", "--partitions", partitions, *flags)


def delete_topic(node):
    node.cli("topic", "alter", "_schemas", "--config", "deletion.protection=false")
    admin = AdminClient(node.kafka_config())
    admin.delete_topics(["_schemas"])["_schemas"].result(30)


def test_takeover_of_karapace(site):
    node = site.node("registry-takeover")
    web = node.registry
    create_topic(node, "--config", "cleanup.policy=compact")
    node.cli("produce", "_schemas", "-f", "json", input=KARAPACE.read_text())
    found = {}
    for it in web.get("/schemas?deleted=true").ok():
        found.setdefault(it["subject"], ({}, {}))[it["deleted"]][it["version"]] = it["id"]
    expect(found, TAKEN_OVER, "the versions")
    values = [json.loads(line)["value"] for line in KARAPACE.read_text().splitlines()]
    stored = {it["id"]: it for it in map(json.loads, filter(None, values)) if "id" in it}
    weather = {"type": "object", "title": "Weather", "properties": {"wind": {"type": "integer"}}}
    weather |= {"required": ["wind"], "additionalProperties": False}
    weather = {"schemaType": "JSON", "schema": json.dumps(weather)}
    rows = [
        ("GET /subjects", [name for name, (live, _) in TAKEN_OVER.items() if live]),
        ("GET /subjects?deleted=true", list(TAKEN_OVER)),
        ("GET /config", {"compatibilityLevel": "BACKWARD_TRANSITIVE"}),
        ("GET /config/fuel-value", {"compatibilityLevel": "NONE"}),
        ("GET /config/tickets-value", {"compatibilityLevel": "FULL_TRANSITIVE"}),
        ("GET /config/weather-value", 40408),
        ("GET /subjects/ferry.Port/versions/1/referencedby", [6]),
        (f"GET {path('ferry/vessel.proto')}/versions/1/referencedby", [9, 10]),
        ("POST /subjects/weather-value", weather, {"id": 11}),
        ("POST /subjects/weather-value/versions", weather, {"id": 11}),
        ("POST /subjects/tickets-key/versions", {"schema": '"string"'}, {"id": 1}),
    ]
    for id, it in stored.items():
        wanted = 40403 if id in (16, 18) else {"schema": it["schema"]}
        rows.append((f"GET /schemas/ids/{id}", wanted))
        if id in TAKEN_OVER.get(it["subject"], [{}])[0].values():
            body = {name: it.get(name) for name in ("schema", "schemaType", "references")}
            rows.append((f"POST {path(it['subject'])}/versions", body, {"id": id}))
    walk(web, rows)
    expect(log_end(node), len(values), "the log's end after lookups")
    expect(register(web, "next-value", record("a:int"))["id"], 19, "the next id")

    # A new topic is a new registry, and a topic that can lose schemas is not written.
    delete_topic(node)
    eventually(lambda: web.get("/schemas/ids/19").status, 404, "an id of the deleted topic")
    create_topic(node, partitions="2")
    expect("exactly one" in web.post("/subjects/a/versions", record()).error(50001), True, "why")
    delete_topic(node)
    create_topic(node)
    why = web.post("/subjects/a/versions", record()).error(42205)
    expect("cleanup.policy=compact" in why, True, why)
    delete_topic(node)
    expect(register(web, "a", record())["id"], 1, "the first id of a new topic")


def join_as_registry(node, group):
    """A socket whose JoinGroup v1 has made it a member with the protocol type `sr`."""

    def text(value):
        return struct.pack(">h", len(value)) + value.encode()

    request = struct.pack(">hhi", 11, 1, 1) + text("sr-1") + text(group)
    request += struct.pack(">ii", 60_000, 60_000) + text("") + text("sr")
    request += struct.pack(">i", 1) + text("v0") + struct.pack(">i", 0)
    member = socket.create_connection(("127.0.0.1", node.ports["client"]), timeout=60)
    member.sendall(struct.pack(">i", len(request)) + request)
    expect(member.makefile("rb").read(10)[8:], b"\0\0", "the error code of JoinGroup")
    return member


def test_large_delete_and_another_registry(site):
    node = site.node("registry-other", {"group.initial.rebalance.delay.ms": 0})
    web, subject, count = node.registry, "s" * 1000, 1200
    create_topic(node, "--config", "cleanup.policy=compact")
    lines = []
    for version in range(1, count + 1):
        key = {"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1}
        value = {"id": version, "deleted": True} | record(f"f{version}:int")
        lines.append(json.dumps({"key": json.dumps(key), "value": json.dumps(value)}) + "\n")
    node.cli("produce", "_schemas", "-f", "json", input="".join(lines))
    deleted = web.delete(f"/subjects/{subject}?permanent=true").ok()
    expect(deleted, list(range(1, count + 1)), "a delete larger than max.message.bytes")
    expect(web.get("/subjects?deleted=true").ok(), [], "the subjects")
    known = register(web, "a", record("a:int"))
    with join_as_registry(node, "schema-registry"):
        expect(register(web, "a", record("a:int")), known, "a known schema")
        why = web.post("/subjects/b/versions", record("b:int")).error(42205)
        expect("sr-1" in why, True, why)


def test_a_cut_list_says_where_it_continues(site):
    node, count = site.node("registry-long"), 1001
    create_topic(node, "--config", "cleanup.policy=compact")
    referrer = {"references": reference("R", "part")}
    bodies = {"part": record()}
    bodies |= {f"s{n}": record("a:R", name=f"S{n}") | referrer for n in range(count)}
    lines = []
    for id, (subject, body) in enumerate(bodies.items(), 1):
        key = {"keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1}
        lines.append(json.dumps({"key": json.dumps(key), "value": json.dumps({"id": id} | body)}))
    node.cli("produce", "_schemas", "-f", "json", input="\n".join(lines))
    for route in ("/schemas?subjectPrefix=s", "/subjects/part/versions/1/referencedby?"):
        for query, length, rest in [
            ("", 1000, "1000"),
            ("offset=1", 1000, None),
            ("offset=1000", 1, None),
            ("offset=5&limit=2", 2, "7"),
            (f"limit={count}", count, None),
        ]:
            response = node.registry.get(f"{route}&{query}")
            found = len(response.ok()), response.headers["Corelog-Next-Offset"]
            expect(found, (length, rest), response.request)
    # The console shows the results of these commands.
    listed = test_cli.found(node, "list", "--details")
    expect({it["subject"] for it in listed if it.get("latest")}, set(bodies), "the subjects")
    shown = test_cli.found(node, "show", "part", "--details")
    expect(len(shown["referencedBy"]), count, "the referrers")


def test_bad_input(site):
    web, versions = site.plain.registry, "POST /subjects/registry-bad/versions"
    nested = '{"type":"array","items":' * 200 + '"int"' + "}" * 200
    many = record("a:int", references=reference("R", "registry-bad") * 1001)
    rows = [
        (versions, "", 422),
        (versions, "{", 400),
        (versions, "[]", 400),
        (versions, b'{"schema":"\xff"}', 400),
        (versions, '{"metadata":{"properties":{"a":' + "[" * 100_000, 400),
        (versions, {"schema": {"type": "int"}}, 400),
        (versions, record(metadata=[]), 400),
        (versions, record(ruleSet=[None, None]), 400),
        (versions, record(ruleSet={"domainRules": [["r"]]}), 400),
        (versions, record(references=[["R", "registry-bad", 1]]), 400),
        ("PUT /config/registry-bad", {"defaultMetadata": []}, 400),
        (versions, {}, 42201),
        (versions, {"schema": "{"}, 42201),
        (versions, record("a:Unknown"), 42201),
        (versions, record("a:string=0"), 42201),
        (versions, record(schemaType="XML"), 42201),
        (versions, record(references=[{"name": "R"}]), 42201),
        (versions, record(references=reference("R", "registry-none")), 42201),
        (versions, record(ruleSet={"domainRules": [{"name": "r"}]}), 42210),
        (versions, record(propagateSchemaTags=True), 42205),
        (versions, record(id=5), 42205),
        (versions, record(id=5.0), 42205),
        (versions, record(id=5.5), 400),
        (versions, record(id=2**31), 400),
        (versions, {"schema": nested}, 42209),
        (versions, {"schema": '"int"' + " " * (1 << 20)}, 42209),
        (versions, many, 42209),
        (f"POST /subjects/{'s' * 1025}/versions", record(), 42208),
        ("POST /subjects/a%0Ab/versions", record(), 42208),
        ("POST /subjects/:.c:/versions", record(), 42208),
        ("GET /subjects/%FF/versions", 400),
        ("GET /subjects?deleted=maybe", 400),
        ("GET /subjects?offset=-1", 400),
        ("GET /subjects/a/versions/2147483648", 42202),
        ("GET /schemas/ids/x", 404),
        ("GET /schemas/guids/x", 40403),
        ("PUT /config/registry-bad", {"compatibility": "SOME"}, 42203),
        ("PUT /mode/registry-bad", {"mode": "FORWARD"}, 42204),
        ("PUT /mode/registry-bad", {}, 42204),
        ("PUT /mode/registry-bad?force=maybe", {"mode": "READWRITE"}, 400),
        ("PUT /mode/registry-bad?force=maybe", {"mode": None}, 400),
        ("PUT /subjects", 405),
        ("GET /exporters", 404),
        ("POST /subjects/a/versions/1/tags", 404),
        ("GET /subjects/registry-bad/versions", 40401),
    ]
    walk(web, rows)
    web.post("/subjects/registry-bad/versions", record(), content_type="text/plain").error(415)
    declared = {"Content-Length": str((4 << 20) + 1)}
    web.post("/subjects/registry-bad/versions", headers=declared).error(413)
    expect(web.put("/subjects").headers["Allow"], "GET", "the allowed methods")
    large = json.dumps({"type": "record", "name": "R", "doc": "\n" * 500_000, "fields": []})
    expect(register(web, "registry-large", {"schema": large})["version"], 1, "a large schema")


def follower(cluster):
    """A node that does not lead `_schemas`."""
    leader = topics(cluster[0])["_schemas"].partitions[0].leader
    return next(node for node in cluster if node.id != leader)


def test_writers_on_three_nodes(site):
    def write(number):
        node, reader = site.cluster[number % 3], site.cluster[(number + 1) % 3]
        body = record(f"race{number}:int=0")
        found = register(node.registry, "registry-race", body)
        walk(reader.registry, [(f"GET /schemas/ids/{found['id']}", body)])
        return found["version"], found["id"]

    register(site.cluster[0].registry, "registry-first", record("first:int"))
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        versions, ids = zip(*pool.map(write, range(30)), strict=True)
    expect((sorted(versions), len(set(ids))), (list(range(1, 31)), 30), "versions and ids")
    for query in ("", "?permanent=true"):
        site.cluster[0].registry.delete(f"/subjects/registry-race{query}").ok()
    for node in site.cluster:
        eventually(lambda n=node: n.registry.get(f"/schemas/ids/{ids[0]}").status, 404, "the id")


def test_a_leader_that_is_cut_off_denies_no_id(site):
    known = register(site.cluster[0].registry, "registry-cut", record("cut:int"))
    leader = topics(site.cluster[0])["_schemas"].partitions[0].leader
    web = site.cluster[leader - 1].registry
    walk(web, [(f"GET /schemas/ids/{known['id']}", known), ("GET /schemas/ids/999999", 40403)])
    others = [node.broker.process for node in site.cluster if node.id != leader]
    try:
        for process in others:
            process.send_signal(signal.SIGSTOP)
        walk(web, [(f"GET /schemas/ids/{known['id']}", known), ("GET /schemas/ids/999999", 50301)])
    finally:
        for process in others:
            process.send_signal(signal.SIGCONT)
    for node in site.cluster:
        eventually(lambda n=node: n.registry.get("/schemas/ids/999999").status, 404, "a miss")


def test_a_client_that_leaves_does_not_break_a_write(site):
    web = site.plain.registry
    for number in range(20):
        connection = web.connect()
        body = json.dumps(record(f"left{number}:int=0"))
        connection.request("POST", "/subjects/registry-left/versions", body)
        time.sleep(number / 2000)
        connection.close()
    for number in range(20):
        register(web, "registry-left", record(f"left{number}:int=0"))
    expect(web.get("/subjects/registry-left/versions").ok(), list(range(1, 21)), "the versions")


# What a user without rights gets from the routes that are not refused.
OPEN = {
    "GET /schemas": [],
    "GET /subjects": [],
    "GET /schemas/guids/{guid}/ids": [],
    "GET /contexts": ["."],
    "GET /associations/subjects/{subject}": [],
    "GET /associations/resources/{resource}": [],
    "GET /associations/resources/{resource}/{name}": [],
}
PUBLIC = ("/", "/config", "/mode", "/schemas/types", "/status/ready", "/openapi.json")


def test_every_route_without_rights(site):
    admin, body = site.cluster[0].registry, record("secret:int")
    known = register(admin, "registry-secret-value", body)
    register(admin, ":.registry-secret:a", body)
    node = follower(site.cluster)
    web, end = node.web("registry", "nobody"), log_end(node)
    present = {"subject": "registry-secret-value", "context": ".registry-secret"} | known
    absent = {"subject": "registry-absent-value", "context": ".absent", "id": 999_999}
    absent["guid"] = "0" * 32
    body |= {"compatibility": "NONE", "mode": "READONLY"}
    for template, operations in admin.get("/openapi.json").ok()["paths"].items():
        for method, values in ((m.upper(), v) for m in operations for v in (present, absent)):
            route = template.format(**{"version": 1, "resource": "-", "name": "a"} | values)
            sent = body if "requestBody" in operations[method.lower()] else None
            expect(node.web("registry", None).request(method, route).status, 401, route)
            response = web.request(method, route, sent)
            if f"{method} {template}" in OPEN:
                expect(response.ok(), OPEN[f"{method} {template}"], route)
            elif route.startswith("/v1/") or (route in PUBLIC and method in ("GET", "POST")):
                response.ok()
            else:
                why = response.error(40301)
                expect("corelog acl add" in why, True, why)
                expect("secret" in why and "secret" not in route, False, f"a leak in {why}")
    expect(log_end(node), end, "the log's end")


def test_rights_of_a_topic(site):
    admin = site.cluster[0].registry
    hidden = register(admin, "registry-hidden", record("hidden:int", name="H"))
    node = follower(site.cluster)
    web, s = node.web("registry", "frank"), "/subjects/registry-own-value"
    why = web.post(f"{s}/versions", record("own:int")).error(40301)
    node.cli("acl", "add", *why.split("corelog acl add ")[1].replace("'", "").split())
    eventually(lambda: web.post(f"{s}/versions", record("own:int")).status, 200, "after the ACL")
    own = web.get(f"{s}/versions/1").ok()
    admin.put("/config/registry-own-key", {"alias": "registry-hidden"}).ok()
    rows = [
        ("GET /subjects?subjectPrefix=registry-", ["registry-own-value"]),
        (f"GET /schemas/ids/{own['id']}", {"guid": own["guid"]}),
        (f"GET /schemas/ids/{hidden['id']}?subject=registry-own-value", 40301),
        (f"GET /schemas/guids/{hidden['guid']}", 40403),
        ("GET /schemas/ids/999999", 40403),
        ("GET /subjects/registry-own-key/versions/1", 40301),
        (f"POST {s}/versions", record("h:H", references=reference("H", "registry-hidden")), 40301),
        (f"POST {s}/versions?force=true", record("own:string"), 40301),
        (f"DELETE {s}", 40301),
        ("PUT /config/registry-own-value", {"compatibility": "NONE"}, 40301),
    ]
    walk(web, rows)
    node.allow("frank", "--operation", "delete,alter-configs", "--topic", "registry-own")
    change = {"compatibility": "NONE"}
    eventually(lambda: web.put("/config/registry-own-value", change).status, 200, "after the ACL")
    rows = [
        ("PUT /mode/registry-own-value?force=true", {"mode": "IMPORT"}, 40301),
        ("PUT /config/:.registry-own:", change, 40301),
        (f"DELETE {s}", [1]),
    ]
    walk(web, rows)
    node.await_log("User:frank", "soft-delete subject registry-own-value")
