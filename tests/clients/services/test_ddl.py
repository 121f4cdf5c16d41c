"""The tables of `schema ddl --registry-format`. test_sql.py runs such tables on Flink."""

import json
import os
import re
import time

from tests.clients.services.nodes import PASSWORDS
from tests.clients.suite.report import expect
from tests.clients.suite.tools import checked

FIELDS = [{"name": "at", "type": {"type": "long", "logicalType": "timestamp-micros"}},
          {"name": "u", "type": ["int", "string"]}]
OBJECT = {"properties": {"tags": {"type": "array", "items": {"type": "integer"}},
                         "b": {"type": "string", "contentEncoding": "base64"}}}
SCHEMAS = {
    "ddl-avro-value": ("AVRO", json.dumps({"type": "record", "name": "R", "fields": FIELDS})),
    "ddl-avro-key": ("AVRO", '"long"'),
    "ddl-json-value": ("JSON", json.dumps(OBJECT)),
    "ddl-proto-value": ("PROTOBUF", "message A { optional uint32 a = 1; } "
                                    "message B { optional uint64 b = 1; }"),
    **{f"ddl-{name}": ("AVRO", json.dumps({"type": "record", "name": name, "fields": FIELDS[:1]}))
       for name in "XY"},
}
RECORDS = [("ddl-proto --value-message A", '{"a":1}'), ("ddl-proto --value-message B", '{"b":1}'),
           ("ddl-named --value-schema ddl-X", '{"at":1}'),
           ("ddl-named --value-schema ddl-Y", '{"at":1}'),
           ("ddl-header --value-schema ddl-X --schema-header", '{"at":1}')]
CASES = [
    ("ddl-avro", 0, "`at` BIGINT", "`u` is left out", "basic-auth.user-info.\n"),
    ("ddl-avro --full-types", 0, "`at` TIMESTAMP_LTZ(6)", "`u` ROW<`int` INT, `string` STRING>",
     "`record_key` BIGINT"),
    ("ddl-json", 0, "`tags` STRING", "TABLE `ddl-json` ", "`b` BYTES", "- INTERVAL '5' SECOND"),
    ("ddl-json --bounded", 0, "WATERMARK FOR `event_time` AS CAST(NULL"),
    ("ddl-json --full-types", 0, "`tags` ARRAY<BIGINT>"),
    ("ddl-json --upsert ddl-json", 0, "'upsert-kafka'", "PRIMARY KEY (`record_key`)"),
    ("ddl-json --upsert typo", 2, "none of the topics"),
    ("ddl-json --value-message A", 2, "needs Protobuf"),
    ("ddl-proto", 0, "`ddl-proto$A` (\n  `a` BIGINT", "`ddl-proto$B` (\n  `b` DECIMAL(20, 0)"),
    ("ddl-proto --value-message B", 0, "`ddl-proto` (\n  `b`", "skip-other-types"),
    ("ddl-proto --value-message C", 1, "choose A, B"),
    ("ddl-named", 0, "`ddl-named$X`", "`ddl-named$Y`", "skip-other-types"),
    ("ddl-header", 1, "in a header"),
]


def test_registry_format(site):
    node, registry = site.secured, ("--registry", site.secured.registry.url)
    for topic in {case[0].split()[0] for case in CASES}:
        node.cli("topic", "create", topic)
    for subject, (kind, text) in SCHEMAS.items():
        body = {"schemaType": kind, "schema": text}
        node.registry.post(f"/subjects/{subject}/versions", body).ok()
    for words, value in RECORDS:
        node.cli("produce", *words.split(), "--encode", "value", *registry, input=value)
    for words, code, *parts in CASES:
        done = node.attempt("schema", "ddl", "--registry-format", *words.split(), *registry)
        output = done.stdout + done.stderr
        expect((done.returncode, [it for it in parts if it not in output]), (code, []), output)
        assert PASSWORDS["admin"] not in output, words
    urls = f"{node.registry.url},{node.registry.url}/second"
    others = [node.registry.url.replace(*it) for it in (("http", "https"), ("//", "//other:pw@"))]
    ddl = checked(node.command("schema", "ddl", "ddl-avro", "--registry-format"),
                  env=os.environ | {"CORELOG_SCHEMA_REGISTRY_URL": ",".join([urls, *others])})
    assert f"url' = '{urls}'" in ddl, ddl


def test_the_advised_copies_keep_every_record(site):
    node = site.plain
    environment = os.environ | {"CORELOG_BOOTSTRAP": node.bootstrap,
                                "CORELOG_SCHEMA_REGISTRY_URL": node.registry.url}

    def run(command, **streams):
        program = f'corelog() {{ "{site.corelog}" "$@"; }}; {command}'
        return checked(["bash", "-o", "pipefail", "-ec", program], env=environment, **streams)

    def records(topic, flags):
        lines = run(f"corelog consume {topic} {flags} -o json").splitlines()
        return [[one["key"], one["value"], one["timestamp"], one["headers"][:1]]
                for one in map(json.loads, lines)]

    now = int(time.time()) * 1000
    lines = "".join(json.dumps({"key": "k", "value": value, "timestamp": now - 7,
                                "headers": [{"name": "h", "value": "x"}]}) + "\n"
                    for value in ('{"a":{}}', None))
    recursive = {"type": "record", "name": "R", "fields": [
        {"name": "a", "type": {"type": "map", "values": "R"}}]}
    usable = recursive | {"fields": [{"name": "a", "type": {"type": "map", "values": "int"}}]}
    for topic, schema, flag, decode in (("ddl-in-header", usable, "--schema-header", True),
                                        ("ddl-recursive", recursive, "", False)):
        node.registry.post(f"/subjects/{topic}-value/versions", {"schema": json.dumps(schema)}).ok()
        run(f"corelog topic create {topic}; corelog topic create {topic}-copy")
        run(f"corelog produce {topic} --json --encode value {flag}", input=lines)
        error = node.attempt("schema", "ddl", topic, "--registry-format",
                             "--registry", node.registry.url).stderr
        advice = re.search(r"`(corelog consume .*)`", error)[1].replace("TOPIC", topic)
        run(advice.replace("COPY", f"{topic}-copy").replace("SUBJECT", f"{topic}-value"))
        expect(records(f"{topic}-copy", "--decode value" if decode else ""),
               records(topic, "--decode value"), "the copy")
        assert "CREATE TABLE" in run(f"corelog schema ddl {topic}-copy")
