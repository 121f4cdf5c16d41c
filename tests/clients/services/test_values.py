"""A value is right or refused, and a copy keeps its bytes, in the CLI and in the proxy.

VALUE_SEEDS=FIRST:END chooses other generated schemas, or more of them.
"""

import base64
import decimal
import json
import os
import pickle
import subprocess

from tests.clients.services import avro_pairs
from tests.clients.services.console_support import Console
from tests.clients.services.rest_support import Proxy
from tests.clients.services.test_cli import ID, NOTE, client, has, record, register, run, serving
from tests.clients.services.test_cli import schema as run_schema
from tests.clients.services.test_serializers import ADAPTERS, PYTHON
from tests.clients.services.value_cases import Avro, JsonSchema
from tests.clients.suite.report import expect

SEEDS = range(*map(int, os.environ.get("VALUE_SEEDS", "0:10").split(":")))
MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
MILLIS = {"type": "long", "logicalType": "timestamp-millis"}
PAYMENT = record({"name": "amount", "type": MONEY})
EVENTS = """syntax = "proto3"; package shop;
message Opened { string id = 1; }
message Closed { string id = 1; message Why { string id = 1; } }"""


class Topic:
    def __init__(self, site, schema=None, kind="avro"):
        self.node, self.proxy = site.plain, Proxy(site.plain)
        self.name = self.proxy.topic()
        self.subject = f"{self.name}-value"
        self.node.registry.put(f"/config/{self.subject}", {"compatibility": "NONE"}).ok()
        self.id = schema and self.register(schema, kind)["id"]

    def register(self, schema, kind="avro"):
        body = {"schema": schema, "schemaType": kind.upper()}
        return self.node.registry.post(f"/subjects/{self.subject}/versions", body).ok()

    def produce(self, lines, *flags, code=0):
        command = ("produce", self.name, "--encode=value", *flags)
        return client(self.node, *command, input=lines, code=code).stderr

    def consume(self, *flags):
        return client(self.node, "consume", self.name, "--decode=value", *flags).stdout

    def page(self, query):
        path = f"/topics/{self.name}/records?max_records=100000&{query}"
        return self.proxy.web.get(path).ok()["data"]

    def stored(self, part="value"):
        return [base64.b64decode(one[part]["data"]) for one in self.page("format=binary")]

    def post(self, **value):
        path = f"{self.proxy.v3}/topics/{self.name}/records"
        return self.node.rest.post(path, {"value": value}).ok()

    def expect_copy(self):
        before = self.stored()
        expect(self.produce(self.consume("-o", "json"), "--json"), "", "warnings")
        expect(self.stored(), before * 2, "the records and their copies")


def test_text_is_no_decimal(site):
    topic = Topic(site, PAYMENT)
    for text in ("12.50", "5", "n/a", ""):
        has(topic.produce(json.dumps({"amount": text}), code=1), "'amount'", "without quotes")
    for flags in ((), ("--json",)):
        has(topic.produce('{\n  "amount": 12.50\n}', *flags, code=1), "each record on one line")
    topic.produce('{"amount":12.5}\n{"amount":"\\u0004â"}')
    topic.produce('{"amount":"5"}', "--avro-json")
    for amount in ("12.50", "9.5", "5", "n/a", "", "9 kr", "tbd", "9\u00a0£"):
        has(topic.post(data={"amount": amount})["message"], "'amount'", "without quotes")
        records = [{"value": {"amount": amount}}]
        refusal = topic.proxy.produce(topic.name, records, "avro", value_schema_id=topic.id)
        has(refusal.error(400), "without quotes")
    for amount in (topic.page("format=schema")[2]["value"]["data"]["amount"], 5):
        expect(topic.post(data={"amount": amount})["error_code"], 200, f"the amount {amount}")
    amounts = ("12.50", "12.50", "0.53", "0.53", "5.00")
    expect(topic.consume().split(), [f'{{"amount":{it}}}' for it in amounts], "the amounts")
    topic.expect_copy()


def test_another_scale_gets_a_warning(site):
    topic, file = Topic(site, PAYMENT), site.directory / "scale" / "payment.avsc"
    file.parent.mkdir()
    file.write_text(record({"name": "amount", "type": MONEY | {"scale": 4}}))
    for verb, *flags in (("check",), ("check", "--include", file.parent), ("register",)):
        done = run_schema(topic.node, verb, topic.subject, file, *flags)
        has(done.stderr, "warning: field 'amount' changes from a decimal of scale 2", "version 1")
    expect(run_schema(topic.node, "check", topic.subject, file).stderr, "", "the same scale")


def test_a_level_refuses_another_scale(site):
    topic, registry = Topic(site, PAYMENT), site.plain.registry
    registry.delete(f"/config/{topic.subject}").ok()
    body = {"schema": record({"name": "amount", "type": MONEY | {"scale": 4}})}
    refusal = registry.post(f"/subjects/{topic.subject}/versions", body).error(409)
    has(refusal, "LOGICAL_TYPE_CHANGED", "'amount'", "a decimal of scale 4")


def test_the_proxy_skips_no_rule(site):
    topic, rule = Topic(site), {"name": "hide", "type": "ENCRYPT", "tags": ["PII"]}
    body = {"schema": '"string"', "ruleSet": {"domainRules": [rule]}}
    topic.node.registry.post(f"/subjects/{topic.subject}/versions", body).ok()
    has(topic.post(data="secret").get("message", ""), "the rule `hide`", "runs no rules")
    expect(topic.stored(), [], "the records")


def test_filters_see_decoded_values(site):
    topic = Topic(site, record({"name": "amount", "type": MONEY}, {"name": "at", "type": MILLIS}))
    topic.produce('{"amount":12.5,"at":1706745540000}')
    topic.register('"string"')
    topic.produce('"failed"')
    for condition, offsets, hint in (
        ("value.amount=12.50", "0", ""),
        ("value.amount!=12.50", "1", ""),
        ('value.amount="12.5"', "0", ""),
        ("value.amuont=12.5", "", "lacks that path"),
        ("value.at>2024-01-31", "0", ""),
        ("value.at>0", "", "is a time, not a number"),
        ("value=failed", "1", ""),
        ('value="failed"', "1", ""),
    ):
        flags = ("--decode=value", "-f%o", "--filter", condition)
        done = client(topic.node, "consume", topic.name, *flags)
        expect((done.stdout, bool(done.stderr)), (offsets, bool(hint)), condition)
        has(done.stderr, hint)
    search = ("consume", topic.name, "--filter=value.amount=12.5")
    has(client(topic.node, *search).stderr, "none of the records", "--decode value")
    with Console.of(topic.node).stream(*search, "--newest=9", "--follow") as lines:
        has(next(line["note"] for line in lines if "note" in line), "--decode value")


def test_a_decoded_copy_keeps_keys_headers_times_and_tombstones(site):
    topic, other = Topic(site, record(ID)), Topic(site)
    flags = ("--key=k", "--header=app=shop", "--tombstone", "--schema-header")
    topic.produce('{"id":1}\n\n', *flags)
    lines = topic.consume("-o", "json")
    client(topic.node, "produce", other.name, "--json", input=lines)
    copies = client(topic.node, "consume", other.name, "-o", "json").stdout.splitlines()
    headers = [{"name": "app", "value": "shop"}]
    for line, copy, value in zip(lines.splitlines(), copies, ('{"id":1}', None), strict=True):
        expected = {"key": "k", "value": value, "headers": headers}
        expected["timestamp"] = json.loads(line)["timestamp"]
        expect({name: json.loads(copy)[name] for name in expected}, expected, "a copy")


def test_a_copy_keeps_the_branch_and_filters_need_not_name_it(site):
    topic = Topic(site, record({"name": "v", "type": ["string", MILLIS]}))
    topic.produce('{"v":{"long":0}}')
    topic.register(f"[{record(ID, name='Opened')},{record(ID, name='Closed')}]")
    cell, closed = '{"v":{"long":"1970-01-01T00:00:00.000Z"}}\n', '{"Closed":{"id":1}}\n'
    topic.produce(closed)
    for condition, lines in (("value.v~^1970", cell), ("value.id=1", closed),
                             ("value.Closed", closed), ("value.id!=1", cell)):
        expect(topic.consume("--filter", condition), lines, condition)
    topic.expect_copy()


def test_a_copy_takes_the_latest_version_only_on_request_or_if_it_must(site):
    topic, other = Topic(site, record(ID)), Topic(site, record(ID, NOTE))
    topic.produce('{"id":1}')
    line, prefix = topic.consume("-o", "json"), topic.register(record(ID, NOTE))["id"].to_bytes(5)
    topic.produce(line, "--json")
    topic.produce(line, "--json", f"--value-schema={topic.subject}")
    for edit in ({"value": '{"id":1,"note":null}'}, {"value_schema": None}):
        topic.produce(json.dumps(json.loads(line) | edit), "--json")
    other.produce(line, "--json")
    other.node.cli("produce", other.name, "--json", input=line)
    expected = [topic.id.to_bytes(5) + b"\2"] + [prefix + b"\2\0"] * 4 + [b'{"id":1}']
    expect(topic.stored()[1:] + other.stored(), expected, "the copies")


def test_a_copy_trusts_no_id_of_another_registry(site):
    topic = Topic(site, record(ID))
    node = topic.node
    topic.produce('{"id":1}')
    own, latest = topic.stored()[0], topic.register(record(ID, NOTE))["id"].to_bytes(5) + b"\2\0"

    def without_guids(request, body):
        response = node.registry.request(request.command, request.path, body)
        found = response.json
        return response.status, found | {"guid": None} if isinstance(found, dict) else found

    with serving(without_guids) as old:
        read = node.command("consume", topic.name, "--decode=value", "--registry", old)
        line = json.loads(run([*read, "-o", "json"]).stdout)
        origin = line["value_schema"]
        for url, edit, expected in (
            (old, {}, own),
            (node.registry.url, {}, own),
            (node.registry.url, {"checksum": origin["checksum"] ^ 1}, latest),
            (old, {"guid": "123e4567-e89b-12d3-a456-426614174000", "checksum": None}, latest),
        ):
            write = ("produce", topic.name, "--json", "--encode=value", "--registry", url)
            run(node.command(*write), input=json.dumps(line | {"value_schema": origin | edit}))
            expect(topic.stored()[-1], expected, f"the copy with {edit} through {url}")


def test_a_copy_keeps_the_message(site):
    topic = Topic(site)
    for schema in (EVENTS, EVENTS + "message Other {}"):
        topic.register(schema, "protobuf")
        register(topic.node, f"{topic.name}-key", schema, kind="protobuf")
        topic.produce('{"id":"a"}', "--value-message=Closed", "--key-message=Why", '-k{"id":"k"}')
    keys, values = topic.stored("key"), topic.stored()
    lines = topic.consume("--decode=key", "-o", "json")
    first = json.loads(lines.splitlines()[0])
    names = first["key_schema"]["message"], first["value_schema"]["message"]
    expect(names, ("shop.Closed.Why", "shop.Closed"), "the messages")
    topic.produce(lines, "--json", "--encode=key")
    expect((topic.stored("key"), topic.stored()), (keys * 2, values * 2), "the copies")

    other = Topic(site, EVENTS.replace("shop", "moved"), "protobuf")
    other.produce(lines, "--json", "--schema-header")
    other.produce(other.consume("-o", "json"), "--json")
    expect(other.stored()[-1][5:], values[0][5:], "the message in another package")
    expect(other.page("format=schema")[0]["value"]["message"], "moved.Closed", "a header's message")
    other.register(EVENTS.replace("Closed", "Ended"), "protobuf")
    has(other.produce(lines, "--json", code=1), "no message `shop.Closed`", "--value-message")
    other.produce(lines, "--json", "--value-message=Ended")


def test_a_copy_keeps_fields_that_the_schema_lacks(site):
    topic = Topic(site, EVENTS, "protobuf")
    value = base64.b64encode(topic.id.to_bytes(5) + b"\0\x0a\x01a\x10\x07").decode()
    topic.proxy.produce(topic.name, [{"value": value}], "binary").ok()
    shown = topic.page("format=schema")[0]["value"]["data"]
    expect(shown, {"id": "a", "@unknown": "EAc="}, "the decoded record")
    topic.post(data=shown)
    expect(topic.stored(), [base64.b64decode(value)] * 2, "the record and the proxy's copy")
    topic.expect_copy()


def test_the_proxy_writes_and_names_messages(site):
    topic, event = Topic(site, EVENTS, "protobuf"), {"id": "a"}
    topic.post(data=event)
    by_name = {"type": "PROTOBUF", "schema": EVENTS, "subject_name_strategy": "TOPIC_RECORD_NAME"}
    written = topic.post(data=event, message="Closed", **by_name)["value"]
    expect(written["subject"], f"{topic.name}-shop.Closed", "the subject")
    fields = {"value_schema_id": topic.id, "value_message": "Why"}
    topic.proxy.produce(topic.name, [{"value": event}], "protobuf", **fields).ok()
    topic.proxy.produce(topic.name, [{"value": event}], "json", **fields).error(400)
    has(topic.post(data=event, message="Lost")["message"], "no message named 'Lost'")
    has(topic.post(data=1, type="JSON", message="Closed")["message"], "only PROTOBUF")
    expect([it[5:-3].hex() for it in topic.stored()], ["00", "0202", "040200"], "the indexes")
    names, none = ["shop.Opened", "shop.Closed", "shop.Closed.Why"], [None] * 3
    for query, of_page, of_instance in (("", [None, *names[1:]], none),
                                        ("&message_names", names, names),
                                        ("&message_names=false", none, none)):
        page = topic.page(f"format=schema{query}")
        expect([one["value"].get("message") for one in page], of_page, f"a page with {query}")
        with topic.proxy.consumer(f"{topic.name}-{len(query)}", "protobuf") as instance:
            instance.assign(topic.name)
            records = []
            while len(records) < 3 and (more := instance.poll(f"timeout=30000{query}").ok()):
                records += more
        expect([one.get("value_message") for one in records], of_instance, f"a poll with {query}")


def test_the_console_finds_a_word_of_32_characters(site):
    topic = Topic(site)
    client(topic.node, "produce", topic.name, input="é" * 31 + "\n" + "é" * 32)
    console, search = Console.of(topic.node), ("consume", topic.name)
    found = console.values(*search, r"--filter=value~\w{32}")
    expect([one["offset"] for one in found], [1], "the matches")
    has(console.failure(*search, r"--filter=value~\w{999}"), "the console's limit")


def exact(text):
    """The value of JSON, with every digit and the type of each number."""
    return repr(json.loads(text, parse_float=decimal.Decimal))


def generated_values(site, cases, kind):
    """Confluent's deserializer reads what was meant, and both styles encode to the same bytes."""
    topic, lines, pairs = Topic(site), [], []
    for seed in SEEDS:
        schema, values = cases(seed).case()
        origin = {"id": topic.register(schema, kind)["id"]}
        lines += [json.dumps({"value": text, "value_schema": origin}) for text, _ in values]
        pairs += values
    topic.produce("\n".join(lines), "--json")
    stored, shown = topic.stored(), [one["value"] for one in topic.page("format=schema")]
    reader = [PYTHON, ADAPTERS / "read_values.py", topic.node.registry.url, kind, topic.name]
    read = pickle.loads(subprocess.check_output(reader, input=pickle.dumps(stored)))
    for found, (text, value) in zip(read, pairs, strict=True):
        expect(found, value, text)
    topic.expect_copy()
    for one in shown:
        expect(topic.post(schema_id=one["schema_id"], data=one["data"])["error_code"], 200, one)
    return stored, topic.stored()[2 * len(stored) :], [text for text, _ in pairs]


def test_generated_avro_values(site):
    stored, of_proxy, _ = generated_values(site, Avro, "avro")
    expect(of_proxy, stored, "the proxy's copies")


def test_generated_json_values(site):
    results = generated_values(site, JsonSchema, "json")
    for payload, of_proxy, text in zip(*results, strict=True):
        expect(exact(payload[5:]), exact(text), "the stored JSON")
        # The test's own parser has rounded the numbers.
        expect(repr(json.loads(of_proxy[5:])), repr(json.loads(text)), "the proxy's copy")


def test_generated_schemas_are_found_by_their_text(site):
    registry, spellings = site.plain.registry, ("", "?normalize=true")
    schemas = [("JSON", JsonSchema(seed).case()[0]) for seed in SEEDS]
    schemas += [("AVRO", Avro(seed).case()[0]) for seed in SEEDS]
    schemas += [("AVRO", it["old"]) for it in avro_pairs.generate(SEEDS) if not it["references"]]
    aliased = {"type": "fixed", "name": "a.F", "size": 1, "aliases": ["B", ".Old"]}
    schemas.append(("AVRO", json.dumps(aliased)))
    for index, (kind, text) in enumerate(schemas):
        for first in spellings:
            subject, body = f"found-{index}-{len(first)}", {"schemaType": kind, "schema": text}
            registry.put(f"/config/{subject}", {"validateNewSchemas": False}).ok()
            id = registry.post(f"/subjects/{subject}/versions{first}", body).ok()["id"]
            served = body | {"schema": registry.get(f"/schemas/ids/{id}").ok()["schema"]}
            for later in spellings:
                for asked in (body, served):
                    found = registry.post(f"/subjects/{subject}{later}", asked).json
                    expect(found.get("id"), id, f"registered '{first}', asked '{later}': {asked}")
