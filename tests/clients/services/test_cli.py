"""`corelog schema`, and `produce` and `consume` with schemas."""

import contextlib
import http.server
import json
import os
import subprocess
import threading
import uuid

from tests.clients.security.secured import write_properties
from tests.clients.services.nodes import PASSWORDS
from tests.clients.suite.report import expect
from tests.clients.suite.tools import TOOL_S
from tests.cluster.ports import free_port

ID = {"name": "id", "type": "long"}
NOTE = {"name": "note", "type": ["null", "string"], "default": None}
PROTO = 'syntax = "proto3";\n// Note\nmessage A { int64 id = 1; }\nmessage B { string b = 1; }\n'
OBJECT = json.dumps({"type": "object", "properties": {"id": {"type": "integer"}}})


def record(*fields, name="Order"):
    return json.dumps({"type": "record", "name": name, "fields": fields})


def run(command, code=0, input="", **variables):
    done = subprocess.run(command, capture_output=True, encoding="utf-8", timeout=TOOL_S,
                          input=input, env=os.environ | variables)
    assert done.returncode == code, f"{command[1:]}: {done.returncode}: {done.stdout}{done.stderr}"
    return done


def schema(node, *arguments, url=None, **options):
    command = [node.site.corelog, "schema", *arguments, "--registry", url or node.registry.url]
    return run(command, **options)


def found(node, *arguments, **options):
    return json.loads(schema(node, *arguments, "-o", "json", **options).stdout)


def register(node, subject, text, *flags, kind="avro"):
    return found(node, "register", subject, "-", "--format", kind, *flags, input=text)


def client(node, *arguments, user="admin", **options):
    return run(node.command(*arguments, "--registry", node.registry.url, user=user), **options)


def has(text, *parts):
    assert all(part in text for part in parts), f"not all of {parts} in {text}"


def test_register_show_check_diff_delete(site):
    node, subject = site.plain, "cli life/100%-value"
    register(node, "unlisted", '"int"')
    first = register(node, subject, record(ID))
    expect(first["existed"], False, "a first registration")
    expect(register(node, subject, record(ID)), first | {"existed": True}, "a repeated one")
    expect(register(node, subject, record(ID, NOTE))["version"], 2, "the version")
    expect(schema(node, "list", "--prefix", "cli life").stdout, f"{subject}\n", "the list")
    shown = found(node, "show", f"{subject}@1")
    for name in (shown["id"], shown["guid"]):
        raw = schema(node, "show", "--id", str(name), "--raw").stdout
        expect(json.loads(raw), json.loads(record(ID)), "the schema")
    has(schema(node, "diff", subject).stdout, f"--- {subject}@1", '\n+    {"name": "note"')
    assert found(node, "diff", f"{subject}@1", "--file", "-", input=record(ID))["is_same"]

    broken = record(ID | {"type": "string"})
    has(schema(node, "check", subject, "-", input=record(ID)).stdout, "compatible with")
    has(schema(node, "check", subject, "-", input=broken, code=10).stdout, "'id'", "TYPE_MISMATCH")
    has(schema(node, "register", subject, "-", input=broken, code=1).stderr, "'id'", "BACKWARD")
    has(schema(node, "check", "cli-typo", "-", input=broken).stdout, "has no version")
    expect(schema(node, "level", subject, "--set", "none").stdout, "NONE\n", "the level")
    schema(node, "check", subject, "-", input=broken)
    has(schema(node, "level", subject, "--unset").stdout, "BACKWARD (inherited)")
    schema(node, "mode", subject, "--set", "readonly")
    has(schema(node, "delete", subject, code=1).stderr, "corelog schema mode")
    has(schema(node, "mode", subject, "--unset").stdout, "READWRITE (inherited)")

    expect(found(node, "delete", f"{subject}@latest")["versions"], [2], "a soft delete")
    has(schema(node, "delete", subject, "--permanent", code=1).stderr, "add --yes")
    states = [it["deleted"] for it in found(node, "list", subject, "--deleted")]
    expect(states, [False, True], "the versions' states")
    expect(found(node, "delete", subject, "--permanent", "--yes")["versions"], [1, 2], "versions")
    has(schema(node, "show", subject, code=1).stderr, "40401", "corelog schema list")


def test_details_show_the_latest_versions_and_the_referrers(site):
    node = site.plain
    for context in ("", ":.cli:"):
        part, whole = f"{context}cli-details-part", f"{context}cli-details-whole"
        register(node, part, record(ID, name="Part"))
        text = record({"name": "part", "type": "Part"})
        added = register(node, whole, text, "--reference", "Part=cli-details-part@1")
        register(node, part, record(ID, NOTE, name="Part"))
        latest = {it["subject"]: it.get("latest") for it in found(node, "list", "--details")}
        expect(latest[whole], {"version": 1, "id": added["id"], "schemaType": "AVRO"}, whole)
        expect(latest[part]["version"], 2, "the latest version")
        has(schema(node, "list", "--details", "--prefix", part).stdout, "FORMAT", "AVRO")
        has(schema(node, "show", f"{part}@1", "--details").stdout, f"referenced by: {whole}@1")
        expect(found(node, "show", part, "--details")["referencedBy"], [], "the referrers")
        shown = found(node, "show", whole, "--details")
        expect(shown["targets"], [{"subject": part, "version": 1}], "the targets")
        expect(json.loads(shown["indented"]), json.loads(text), "the indented schema")


def test_details_of_more_schemas_than_a_response_holds(site):
    node = site.node("large-schemas")
    body = {"schema": record(ID | {"doc": "x" * 1_000_000})}
    for number in range(18):
        node.registry.post(f"/subjects/large-{number}/versions", body).ok()
    expect([it["latest"]["id"] for it in found(node, "list", "--details")], [1] * 18, "the ids")


def test_files_as_people_save_them(site):
    node = site.plain
    texts = {"a.avsc": record(ID | {"doc": "é"}), "a.proto": PROTO, "a.json": OBJECT}
    for name, text in texts.items():
        file, ids = site.directory / name, set()
        for encoding, newline in (("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n"),
                                  ("utf-16-be", "\r")):
            file.write_text(text, encoding=encoding, newline=newline)
            ids.add(found(node, "register", f"cli-{name}", file)["id"])
        expect(len(ids), 1, f"ids of {name}")
    for content, cause in ((b'"\xe9"', "not UTF-8 in line 1"), (b"", "is empty"),
                           (b'{"schema": "{}"}', "its field `schema`")):
        file.write_bytes(content)
        has(schema(node, "register", "cli-bad", file, code=1).stderr, str(file), cause)
    register(node, "cli-\u202e", record(ID | {"doc": "\x9b2J"}))
    for command in (("show",), ("list", "--prefix")):
        output = schema(node, *command, "cli-\u202e").stdout
        assert output.isascii() and "u{202e}" in output, output


@contextlib.contextmanager
def serving(respond):
    """The URL of a server. `respond(request, body)` gives a status and JSON, or None to hang up."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if response := respond(self, json.loads(body) if body else None):
                self.send_response(response[0])
                self.end_headers()
                self.wfile.write(json.dumps(response[1]).encode())

        do_GET = do_PUT = do_POST = do_DELETE = answer

        def log_message(self, *_):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def fill(node):
    """One of everything that an export holds."""
    for context in ("", ":.other:"):
        register(node, f"{context}z-part", record(ID, name="Part"))
        whole = record({"name": "part", "type": "Part"})
        register(node, f"{context}a-whole", whole, "--reference", "Part=z-part")
    for fields in ((ID,), (ID, NOTE), (NOTE,)):
        register(node, "gaps", record(*fields))
    schema(node, "delete", "gaps@1", "--permanent", "--yes")
    for name in ("gaps@3", ":.other:a-whole", ":.other:z-part"):
        schema(node, "delete", name)
    register(node, "proto", PROTO, kind="protobuf")
    rule = {"name": "r", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "true"}
    contract = {"metadata": {"properties": {"owner": "ann"}}, "ruleSet": {"domainRules": [rule]}}
    body = {"schemaType": "JSON", "schema": OBJECT} | contract
    node.registry.post("/subjects/contract/versions", body).ok()
    for path, body in (
            ("config", {"compatibility": "FULL"}), ("config/:.other:", {"normalize": True}),
            ("config/gaps", {"compatibility": "NONE"}), ("config/nick", {"alias": "gaps"}),
            ("mode/proto", {"mode": "READONLY"}), ("mode", {"mode": "READONLY"})):
        node.registry.put(f"/{path}", body).ok()


def test_an_interrupted_import_round_trips(site):
    old, new = site.node("cli-old"), site.node("cli-new")
    fill(old)
    file = site.directory / "schemas.json"
    expect(found(old, "export", file)["versions"], 8, "exported versions")
    has(schema(old, "export", file, code=1).stderr, "--force")
    has(schema(new, "import", "-", input=file.read_text()[:-9], code=1).stderr, "no whole export")

    register(new, "taken", record(NOTE))
    has(schema(new, "import", file, code=1).stderr, "nothing was imported", "another schema")
    schema(new, "delete", "taken", "--permanent", "--yes")
    expect(found(new, "import", file, "--dry-run")["imported"], 8, "a dry run")
    expect(found(new, "list", "--deleted"), [], "subjects after a dry run")

    # The connection is lost for good after some writes, each time one write later.
    for allowed in range(7, 40):
        writes = []

        def forward(request, body, writes=writes, allowed=allowed):
            writes += [request.path] * (request.command != "GET")
            if len(writes) > allowed:
                return None
            response = new.registry.request(request.command, request.path, body)
            return response.status, response.json

        with serving(forward) as url:
            command = [site.corelog, "schema", "import", file, "--registry", url]
            done = subprocess.run(command, capture_output=True, text=True, timeout=TOOL_S)
        if done.returncode == 0:
            break
        has(done.stderr, "repeat the import")
    assert allowed > 9, "the import was hardly interrupted"
    expect(schema(new, "export", "-").stdout, file.read_text(), "the copy's export")
    changes = found(new, "import", file)
    expect({name for name, count in changes.items() if count}, {"present"}, "a repeat's changes")
    for path in ("/config/nick", "/config/:.other:", "/mode", "/mode/proto", "/mode/gaps",
                 "/subjects/a-whole/versions/1/schema", "/subjects/gaps/versions?deleted=true"):
        expect(new.registry.get(path).body, old.registry.get(path).body, path)
    has(new.registry.get("/subjects/contract/versions/1").body.decode(), '"owner":"ann"', "CEL")


def test_an_import_reserves_the_ids_of_permanently_deleted_schemas(site):
    old, new = site.node("cli-ids-old"), site.node("cli-ids-new")
    for subject, text in (("kept", '"int"'), ("gone", '"long"'), (":.empty:gone", '"long"')):
        register(old, subject, text)
    for subject in ("gone", ":.empty:gone"):
        schema(old, "delete", subject, "--permanent", "--yes")

    def as_confluent(request, body):
        response = old.registry.request(request.command, request.path.replace("highest", "x"), body)
        return response.status, response.json

    with serving(as_confluent) as url:
        export = run([site.corelog, "schema", "export", "-", "--registry", url]).stdout
    expect(json.loads(export)["highestIds"], {"": 2}, "the highest ids of another registry")
    schema(new, "import", "-", input=schema(old, "export", "-").stdout)
    expect(new.registry.get("/subjects?deleted=true").ok(), ["kept"], "the subjects")
    new.registry.get("/mode/__corelog_highest_id").error(40409)
    ids = [register(new, subject, '"string"')["id"] for subject in ("next", ":.empty:next")]
    expect(ids, [3, 2], "the next ids")


def test_records_are_encoded_and_decoded(site):
    node = site.plain
    for kind, text, payload in (("avro", record(ID), b"\x0e"), ("protobuf", PROTO, b"\0\x08\x07"),
                                ("json", OBJECT, b'{"id":7}')):
        topic = f"cli-{kind}"
        node.cli("topic", "create", topic, "--partitions", "1")
        id = register(node, f"{topic}-value", text, kind=kind)["id"]
        register(node, f"{topic}-key", '"string"')
        produce = ("produce", topic, "--encode", "key,value", "-k", '"k"')
        client(node, *produce, input='{"id":7}\r\n\r\n')
        client(node, *produce, "--schema-header", input='{"id":8}')
        client(node, *produce, "-Z", input="\n")
        has(client(node, *produce, input='{"id":9}\n{"id":"x"}', code=1).stderr, "line 2", topic)
        raw = node.cli("consume", topic, "-n", "1", "-f", "%v{hex}")
        expect(raw, (b"\0" + id.to_bytes(4) + payload).hex(), "the default output")
        consume = ("consume", topic, "--decode", "key,value")
        printed = client(node, *consume, "--print-key").stdout
        expect(printed, '"k"\t{"id":7}\n"k"\t{"id":8}\n"k"\tnull\n"k"\t{"id":9}\n', kind)
        expect(client(node, *consume, "--filter", "value.id>8").stdout, '{"id":9}\n', "a filter")

    second = ("produce", "cli-protobuf", "--value-message", "B", "--schema-header", "-Z")
    client(node, *second, input='{"b":"x"}\n{}')
    guid = uuid.UUID(found(node, "show", "cli-protobuf-value")["guid"]).hex
    last = ("consume", "cli-protobuf", "--from", "-2")
    header = f"__value_schema_id=01{guid}0202"
    expect(node.cli(*last, "-f", r"%h{hex} %V\n"), f"{header} 3\n{header} 0\n", "headers")
    expect(client(node, *last, "--decode", "value").stdout, '{"b":"x"}\n{"b":""}\n', "message B")


def test_an_undecodable_record_loses_no_other(site):
    node, topic = site.plain, "cli-mixed"
    node.cli("topic", "create", topic, "--partitions", "1")
    register(node, ":.cli:part", record(ID, name="Part"))
    whole, subject = record({"name": "p", "type": "Part"}), f":.cli:{topic}-value"
    id = register(node, subject, whole, "--reference", "Part=part@1")["id"]
    node.cli("produce", topic, "-f", "%v{hex}", input=f"6869\n007fffffff00\n00{id:08x}ff\n")
    for flags in ((), ("--schema-header",)):
        client(node, "produce", topic, "--value-schema", subject, *flags, input='{"p":{"id":1}}')
    consume = ("consume", topic, "--decode", "value", "--schema-context", "cli")
    done = client(node, *consume, code=1)
    expect(done.stdout, '{"p":{"id":1}}\n' * 2, "the good records")
    has(done.stderr, "0:0: the value has no schema id", "0:1:", "40403", "0:2:", "3 records")
    with serving(lambda *_: (404, "a web page")) as url:
        done = run(node.command(*consume, "--registry", url), code=1)
    has(done.stderr, "is this the URL of a schema registry?")
    with serving(lambda *_: (400, {"error_code": 400, "message": "a fault"})) as url:
        done = run(node.command(*consume, "--registry", url), code=1)
    assert done.stderr.endswith("corelog: a fault (error 400)\n"), done.stderr


def test_a_verdict_needs_no_right_to_look_up(site):
    node, subject = site.plain, "cli-no-lookup"
    register(node, subject, record(ID))

    def forward(request, body):
        if (request.command, request.path) == ("POST", f"/subjects/{subject}"):
            return 403, {"error_code": 40301, "message": "denied"}
        response = node.registry.request(request.command, request.path, body)
        return response.status, response.json

    with serving(forward) as url:
        for field, code, verdict in ((ID, 0, "compatible with"),
                                     (ID | {"type": "string"}, 10, "TYPE_MISMATCH")):
            done = schema(node, "check", subject, "-", url=url, input=record(field), code=code)
            has(done.stdout, verdict)


def test_a_delete_survives_a_lost_response(site):
    node, seen = site.plain, set()
    register(node, "cli-twice", record(ID))

    def forward(request, body):
        response = node.registry.request(request.command, request.path, body)
        is_lost = request.command == "DELETE" and request.path not in seen
        seen.add(request.path)
        return 504 if is_lost else response.status, response.json

    with serving(forward) as url:
        schema(node, "delete", "cli-twice", "--permanent", "--yes", url=url)
    expect(found(node, "list", "--deleted", "--prefix", "cli-twice"), [], "the subjects")


def test_credentials_reach_only_their_server(site):
    node, file, seen = site.secured, site.directory / "cli.properties", []
    url, login = node.registry.url, f"admin:{PASSWORDS['admin']}"
    listing = [site.corelog, "schema", "list"]
    has(schema(node, "list", code=1).stderr, "requires a login")
    schema(node, "list", "--sasl-user", "admin", CORELOG_SASL_PASSWORD=PASSWORDS["admin"])
    done = schema(node, "list", "--sasl-user", "admin", code=1, CORELOG_SASL_PASSWORD="wrong")
    has(done.stderr, "not accepted")
    run(listing, CORELOG_SCHEMA_REGISTRY_URL=url.replace("//", f"//{login}@"))
    done = schema(node, "list", url=url.replace("//", f"//{login}@"), code=2)
    assert PASSWORDS["admin"] not in done.stderr, done.stderr
    urls = f"http://127.0.0.1:{free_port()},{url}"
    write_properties(file, {"schema.registry.url": urls, "basic.auth.user.info": login})
    run([*listing, "--command-config", file])

    def ask(request, _):
        seen.append(request.headers.get("Authorization"))
        return 401, {}

    # `schema list` contacts no broker.
    brokers = {"bootstrap.servers": "broker.invalid:9092", "security.protocol": "SASL_PLAINTEXT",
               "sasl.mechanism": "PLAIN", "sasl.username": "a", "sasl.password": "b"}
    with serving(ask) as other:
        for more in ({}, {"basic.auth.credentials.source": "SASL_INHERIT"}):
            write_properties(file, brokers | more)
            done = schema(node, "list", "--command-config", file, url=other, code=1)
            has(done.stderr, "not accepted" if more else "credentials were not sent")
    expect(seen, [None, None, "Basic YTpi"], "the credentials that the server saw")


def test_tls(site):
    settings = {"schema.registry.security.protocol": "SSL", "ssl.keystore.type": "PEM",
                "ssl.keystore.location": site.pki.server}
    node = site.node("cli-tls", settings)
    url = node.registry.url.replace("http:", "https:")
    expect(found(node, "list", "--tls-ca", site.pki.ca, url=url), [], "the subjects")
    has(schema(node, "list", url=url, code=1).stderr, "TLS failed")
    has(schema(node, "list", code=1).stderr, "https://")


def test_ddl(site):
    node = site.secured
    kinds = ("json", "avro", "money", "schema", "proto", "empty")
    topics = {kind: f"cli-ddl-{kind}" for kind in kinds}
    for topic in topics.values():
        node.cli("topic", "create", topic)
    node.cli("produce", topics["json"], "-k", "k", input='{"order":1}\n{"order":1.5,"b":[true]}')
    state = {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["NEW"]}}
    time = {"name": "at", "type": {"type": "int", "logicalType": "time-millis"}}
    cents = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
    for kind, name, text in (("avro", "AVRO", record(ID, NOTE, state, time)),
                             ("money", "AVRO", record({"name": "amount", "type": cents})),
                             ("schema", "JSON", OBJECT), ("proto", "PROTOBUF", PROTO)):
        body = {"schemaType": name, "schema": text}
        node.registry.post(f"/subjects/{topics[kind]}-value/versions", body).ok()
    for kind, code, parts in (
            ("json", 0, ("`order` DOUBLE", "`b` ARRAY<BOOLEAN>", "`record_key` STRING",
                         "'corelog-json'")),
            ("avro", 0, ("`id` BIGINT NOT NULL", "`note` STRING,", "`at` INT NOT NULL",
                         '{"name":"at","type":{"type":"int"}}')),
            ("money", 0, ("`amount` DECIMAL(9, 2)", "'corelog-registry'")),
            ("schema", 0, (f"CREATE TABLE `{topics['schema']}`", "`id` BIGINT", "corelog-sql")),
            ("proto", 0, ("'corelog-registry'",)),
            ("empty", 1, ("it has no record",))):
        done = client(node, "schema", "ddl", topics[kind], code=code)
        has(done.stderr if code else done.stdout, *parts)
        assert PASSWORDS["admin"] not in done.stdout, done.stdout
    secret = client(node, "schema", "ddl", topics["avro"], "--with-secrets").stdout
    has(secret, "flink.kafka.shaded", f"user-info' = 'admin:{PASSWORDS['admin']}'")
    has(client(node, "schema", "ddl", topics["json"], user="nobody", code=1).stderr, "needs READ")
