"""Confluent's serializers for Python, Go and JavaScript, as a user with rights on some topics.

Each language has an adapter in `serializers`, which makes a new client for each request:

    write  `value` to {payload, header}, in base64. `mode` chooses the serializer's settings.
           Python is given its `schema`; the others derive theirs from the value
    read   `payload` and `header` to the value

Protobuf's values are in its JSON mapping, and have the type `message`.
"""

import base64
import contextlib
import dataclasses
import json
import os
import pathlib
import subprocess
import sys

import pytest
from confluent_kafka import Producer

from tests.clients.services.nodes import PASSWORDS
from tests.clients.suite.peer import Peer
from tests.clients.suite.report import expect, side_by_side
from tests.cluster import CACHE, install

pytestmark = pytest.mark.xdist_group("services-serializers")

HERE = pathlib.Path(__file__).resolve().parent
ADAPTERS, PROTOS = HERE / "serializers", HERE / "serializers/protos"
PYTHON = sys.executable
COMMANDS = {
    "python": [PYTHON, ADAPTERS / "adapter.py"],
    "go": [CACHE / "serializers-go"],
    "js": ["node", ADAPTERS / "js/adapter.js"],
}
USER, PREFIX, HEADER = "dave", "serde-", "__value_schema_id"

CUSTOMER, LINE = {"city": "Kraków", "zip": 30001}, {"sku": "a", "count": 2}
COMMON = {"name": "Zoë ✓", "customer": CUSTOMER, "lines": [LINE]}
ORDER = COMMON | {"id": 7, "tags": {"gift": "yes"}}
PROTOBUF_ORDER = COMMON | {"id": str(2**60), "bySku": {"a": LINE}, "state": "PAID"}
PROTOBUF_ORDER |= {"placedAt": "2024-02-29T12:00:00Z", "note": "", "token": "AP8="}


def avro_record(title, **fields):
    listed = [{"name": name, "type": kind} for name, kind in fields.items()]
    return {"type": "record", "name": title, "fields": listed}


def avro_order(customer):
    lines = {"type": "array", "items": avro_record("Line", sku="string", count="int")}
    tags = {"type": "map", "values": "string"}
    fields = {"id": "long", "name": "string", "customer": customer, "lines": lines, "tags": tags}
    return json.dumps(avro_record("shop.Order", **fields))


def json_object(**fields):
    fields = {name: {"type": it} if isinstance(it, str) else it for name, it in fields.items()}
    return {"type": "object", "properties": fields, "required": list(fields)}


def json_order(customer):
    lines = {"type": "array", "items": json_object(sku="string", count="integer")}
    tags = {"type": "object", "additionalProperties": {"type": "string"}}
    fields = {"id": "integer", "name": "string", "customer": customer, "lines": lines, "tags": tags}
    return json.dumps({"title": "Order"} | json_object(**fields))


@dataclasses.dataclass(frozen=True)
class Format:
    name: str
    # Each message's value. Only Protobuf has several messages.
    values: dict
    whole: str | None
    # A schema with a reference, the reference's name, and the schema that it names.
    referring: str
    reference: str
    referred: str
    incompatible: str


AVRO_CUSTOMER = avro_record("common.Customer", city="string", zip="int")
JSON_CUSTOMER = json_object(city="string", zip="integer")
AVRO = Format(
    "AVRO",
    {"": ORDER},
    avro_order(AVRO_CUSTOMER),
    avro_order("common.Customer"),
    "common.Customer",
    json.dumps(AVRO_CUSTOMER),
    '"string"',
)
JSON = Format(
    "JSON",
    {"": ORDER},
    json_order(JSON_CUSTOMER),
    json_order({"$ref": "customer.json"}),
    "customer.json",
    json.dumps(JSON_CUSTOMER),
    '{"type": "string"}',
)
PROTOBUF = Format(
    "PROTOBUF",
    {"shop.Order": PROTOBUF_ORDER, "shop.Order.Line": LINE}
    | {"shop.First": {"name": "first"}, "shop.First.Inner": {"name": "inner"}},
    None,
    (PROTOS / "order.proto").read_text(),
    "serde-common/customer.proto",
    (PROTOS / "serde-common/customer.proto").read_text(),
    'syntax = "proto3"; package other; message Other {}',
)
EACH_FORMAT = pytest.mark.parametrize("format", [AVRO, JSON, PROTOBUF], ids=lambda it: it.name)


@contextlib.contextmanager
def peer(name, command, **variables):
    """Its errors are part of the test's output."""
    peer = Peer(name, command, "/dev/stderr", os.environ | variables)
    try:
        yield peer
    finally:
        peer.stop()


def adapter(language, descriptors):
    modules = f"{CACHE}/serializers-js/node_modules"
    return peer(language, [*COMMANDS[language], descriptors], NODE_PATH=modules)


@pytest.fixture(scope="module")
def languages(tmp_path_factory):
    install("serializers")
    files = tmp_path_factory.mktemp("serializers") / "order.descriptors"
    protoc = [PYTHON, "-m", "grpc_tools.protoc", "--include_imports", f"-I{PROTOS}"]
    subprocess.run([*protoc, f"-o{files}", "order.proto"], check=True)
    with contextlib.ExitStack() as running:
        yield {name: running.enter_context(adapter(name, files)) for name in COMMANDS}


@pytest.fixture
def node(site):
    site.secured.allow(USER, "--operation", "write", "--topic", PREFIX, "--prefixed")
    return site.secured


class Topic:
    """A new topic that demands registered schemas, and the records that were written for it."""

    def __init__(self, node, languages, format, name):
        self.node, self.format, self.peers = node, format, languages
        self.name = f"{PREFIX}{format.name.lower()}-{name}"
        self.subject, self.written = f"/subjects/{self.name}-value", []
        cluster = self.node.rest.get("/v3/clusters").ok()["data"][0]["cluster_id"]
        self.path = f"/v3/clusters/{cluster}/topics/{self.name}"
        configs = [{"name": "confluent.value.schema.validation", "value": "true"}]
        body = {"topic_name": self.name, "partitions_count": 1, "configs": configs}
        self.node.rest.post(f"/v3/clusters/{cluster}/topics", body).ok(201)

    def call(self, language, op, login=f"{USER}:{PASSWORDS[USER]}", **fields):
        fields |= {"url": self.node.registry.url, "format": self.format.name, "topic": self.name}
        try:
            return self.peers[language].call(op, login=login, **fields)
        except RuntimeError as error:
            what = f"{language}: {op} {fields.get('mode', '')} for {self.name}"
            raise RuntimeError(f"{what}: {error}") from None

    def write(self, language, mode, id=0, **login):
        """Writes each message. Returns the schema's id or GUID."""
        for message, value in self.format.values.items():
            # Python looks for a message only at the top level of a schema that it has fetched.
            if message.count(".") > 1 and language == "python" and mode in ("latest", "id"):
                continue
            fields = {"message": message, "value": value, "schema": self.format.whole}
            record = self.call(language, "write", mode=mode, id=id, **fields, **login)
            self.written.append((message, record))
        expect(bool(record["header"]), mode == "header", f"a header from {language}")
        if record["header"]:
            return base64.b64decode(record["header"])[1:17].hex()
        return int.from_bytes(base64.b64decode(record["payload"])[1:5])

    def refusal(self, language, mode, **login):
        try:
            self.write(language, mode, **login)
        except RuntimeError as error:
            return str(error)
        raise AssertionError(f"{language} has written to {self.name} in the mode {mode}")

    def register(self, text, subject=None, **fields):
        body = {"schema": text, "schemaType": self.format.name} | fields
        return self.node.registry.post(f"{subject or self.subject}/versions", body).ok()

    def produce(self):
        producer, errors = Producer(self.node.kafka_config(USER)), []
        for _, record in self.written:
            payload, header = (base64.b64decode(record[part]) for part in ("payload", "header"))
            headers = {HEADER: header} if header else {}
            options = {"headers": headers, "on_delivery": lambda error, _: errors.append(error)}
            producer.produce(self.name, payload, **options)
        producer.flush(60)
        expect(errors, [None] * len(self.written), f"the errors of a produce to {self.name}")

    def page(self, view):
        return self.node.rest.get(f"{self.path}/records?format={view}").ok()["data"]

    def expect_readable(self):
        """The broker accepts each record, and the proxy and each language decode it."""
        self.produce()
        wanted = [self.format.values[message] for message, _ in self.written]
        expect([one["value"]["data"] for one in self.page("schema")], wanted, self.name)
        side_by_side([lambda name=name: self.expect_read_by(name) for name in self.peers])

    def expect_read_by(self, language):
        for message, record in self.written:
            # Confluent's layout has a map field before the nested messages, and Go then takes the
            # map's entry for the first of them. So Go is told this message's type.
            typed = {"typed": True} if (language, message) == ("go", "shop.Order.Line") else {}
            found = self.call(language, "read", message=message, **typed, **record)
            expect(found, self.format.values[message], f"{self.name}, read in {language}")


@EACH_FORMAT
def test_own_schemas(node, languages, format):
    """Each language registers the schema that it derives, and finds it again."""
    for language in languages:
        topic = Topic(node, languages, format, language)
        id = topic.write(language, "register")
        stored = topic.node.registry.get(f"{topic.subject}/versions/latest").ok()
        expect((stored["id"], stored["version"]), (id, 1), f"the schema of {language}")
        for mode in ("look-up", "latest", "id"):
            expect(topic.write(language, mode, id), id, f"the id of {language} by {mode}")
        guid = stored["guid"].replace("-", "")
        expect(topic.write(language, "header"), guid, f"the GUID of {language}")
        normalized = topic.write(language, "normalize")
        expect(topic.write(language, "normalize"), normalized, f"{language}'s normalized id")
        topic.expect_readable()


@EACH_FORMAT
def test_references(node, languages, format):
    """All languages and the proxy write with a schema that an operator has registered."""
    topic = Topic(node, languages, format, "referring")
    referred = f"{topic.name}-customer"
    topic.register(format.referred, f"/subjects/{referred}")
    reference = {"name": format.reference, "subject": referred, "version": 1}
    id = topic.register(format.referring, references=[reference])["id"]
    for language in topic.peers:
        for mode in ("latest", "id"):
            expect(topic.write(language, mode, id), id, f"the id of {language} by {mode}")
    topic.expect_readable()
    # The proxy writes the first message of a file.
    message = "shop.First" if format is PROTOBUF else ""
    body = {"value": {"schema_id": id, "data": format.values[message]}}
    expect(topic.node.rest.post(f"{topic.path}/records", body).ok()["error_code"], 200, "the proxy")
    payload = topic.page("binary")[-1]["value"]["data"]
    topic.written = [(message, {"payload": payload, "header": ""})]
    for language in topic.peers:
        topic.expect_read_by(language)


def test_protobuf_text_and_descriptor_are_one_version(node, languages):
    """Go sends a file's text, and the others send its descriptor."""
    for first in ("go", "python"):
        topic = Topic(node, languages, PROTOBUF, f"{first}-first")
        id = topic.write(first, "register")
        for language in topic.peers:
            for mode in ("look-up", "register"):
                expect(topic.write(language, mode), id, f"the id of {language} by {mode}")
    versions = f"/subjects/{PROTOBUF.reference.replace('/', '%2F')}/versions"
    expect(topic.node.registry.get(versions).ok(), [1], "the versions of the imported file")


@EACH_FORMAT
def test_refusals_reach_the_application(node, languages, format):
    topic = Topic(node, languages, format, "refused")
    topic.register(format.incompatible)
    for language in topic.peers:
        for mode, login, code in (
            ("register", f"{USER}:{PASSWORDS[USER]}", "409"),
            ("look-up", f"{USER}:{PASSWORDS[USER]}", "4040"),
            ("register", f"nobody:{PASSWORDS['nobody']}", "403"),
            ("register", f"{USER}:wrong", "401"),
        ):
            why = topic.refusal(language, mode, login=login)
            expect(code in why, True, f"the code {code} in {why}")
