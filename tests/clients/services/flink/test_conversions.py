"""The format in a plain JVM, between Confluent's serializers and a real registry."""

import http.server
import itertools
import pathlib
import re
import threading
import types
import uuid

import pytest
import sql as script
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient

from tests.clients.services.test_serializers import peer
from tests.clients.suite.report import expect
from tests.clients.suite.tools import checked
from tests.cluster.nodes import JVM
from tests.cluster.ports import free_port

from .cases import JSON_PRICE, PLAIN_READS, PRICE, READS, ROUND_TRIPS, STRING, WRITES, Refused
from .confluent import IMPORTS, Avro, Json, Protobuf, decimal_message, json_object, record

pytestmark = [pytest.mark.soak, pytest.mark.xdist_group("services-flink")]


def options_in(ddl):
    return dict(re.findall(r"'value\.corelog-registry\.(.*?)' = '(.*)'", ddl))


def judge(result, expected, found=lambda result: result["shown"]):
    if isinstance(expected, Refused):
        assert expected in result.get("refusal", ""), f"not refused with {expected!r}: {result}"
    else:
        assert "refusal" not in result, result
        expect(found(result), expected, "the value")


@pytest.fixture(scope="module")
def java(tmp_path_factory):
    classes, source = tmp_path_factory.mktemp("format"), pathlib.Path(__file__).parent
    path = f"{script.install_format()}:{script.format_class_path()}:{classes}"
    checked([*script.JAVAC, "-cp", path, "-d", classes, source / "Convert.java"], 600)
    command = [*JVM, "-Dfile.encoding=UTF-8", "-cp", path, "corelog.flink.Convert"]
    with peer("the format", command) as java:
        yield java


def each(names, rows):
    """A row's id is its number, and its format if it has one."""
    ids = [f"{number}-{row[0].TYPE}" if names.startswith("kind") else str(number)
           for number, row in enumerate(rows, 1)]
    return pytest.mark.parametrize(names, rows, ids=ids)


class TestConversions:
    @pytest.fixture(autouse=True)
    def start(self, site, java):
        self.site, self.java, self.numbers = site, java, itertools.count()
        self.node = site.plain
        self.node.cli("topic", "create", "empty")
        self.client = SchemaRegistryClient({"url": self.node.registry.url})

    def subject(self, kind, *schema):
        return kind(self.client, f"t{next(self.numbers)}-value", *schema)

    def field(self, kind, field):
        if kind is Protobuf:
            return self.subject(kind, f'syntax = "proto3"; {IMPORTS} message M {{ {field} }}')
        return self.subject(kind, record("M", v=field) if kind is Avro else json_object(v=field))

    def options(self, subject):
        return {"url": self.node.registry.url, "subject": subject.subject}

    def ddl(self, subject, *flags):
        return self.node.cli("schema", "ddl", "empty", "--registry", self.node.registry.url,
                             "--value-schema", subject.subject, "--registry-format",
                             "--full-types", *flags)

    def convert(self, column, data, source, sink=None):
        return self.java.call("convert", type=f"ROW<v {column}>", record=data.hex(), source=source,
                              sink=sink)

    def copy(self, subject, data, column, shown, *flags):
        """Reads a record with the table of `schema ddl`, and writes the same record."""
        ddl = self.ddl(subject, *flags)
        expect(re.search(r"^  `v(?:alue)?` (.*),", ddl, re.MULTILINE)[1], column, "the column")
        result = self.convert(column, data, options_in(ddl), options_in(ddl))
        judge(result, shown)
        same = subject.read if isinstance(subject, Json) else bytes.hex
        expect(same(bytes.fromhex(result["record"])), same(data), "the copy")

    @each("kind, field, value, column, shown", ROUND_TRIPS)
    def test_round_trip(self, kind, field, value, column, shown):
        subject = self.field(kind, field)
        self.copy(subject, subject.write({"v": value}), column, shown)

    @each("kind, written, value, field, column, shown", READS)
    def test_read(self, kind, written, value, field, column, shown):
        data = self.field(kind, written).write({"v": value})
        judge(self.convert(column, data, self.options(self.field(kind, field))), shown)

    @each("kind, column, value, field, expected", WRITES)
    def test_write(self, kind, column, value, field, expected):
        source, sink = self.field(Json, {}), self.field(kind, field)
        result = self.convert(column, source.write({"v": value}), self.options(source),
                              self.options(sink))
        assert "shown" in result, result
        judge(result, expected, lambda it: sink.read(bytes.fromhex(it["record"]))["v"])

    @each("text, column, shown", PLAIN_READS)
    def test_plain(self, text, column, shown):
        judge(self.convert(column, f'{{"v": {text}}}'.encode(), None), shown)

    def test_framing(self):
        subject, other = self.field(Avro, "int"), self.subject(Avro, record("Other", v="int"))
        data, foreign = subject.write({"v": 1}), other.write({"v": 1})
        guid = uuid.UUID(self.client.get_latest_version(subject.subject).guid)
        url = self.node.registry.url
        for given, options, expected in (
                (b"\1" + guid.bytes + data[5:], {}, "1"),
                (data, {"url": f"http://127.0.0.1:{free_port()}, {url}/"}, "1"),
                (data, {"subject": "absent"}, Refused("404")),
                (data, {"ssl.truststore.type": "PEM"}, Refused("https://")),
                (b"", {}, Refused("does not start with a schema id")),
                (data[:-1], {}, Refused("shorter")),
                (data + b"\0", {}, Refused("longer")),
                (data + b"\0", {"skip-errors": True}, "no row"),
                (b"\0\1\1\1\1", {}, Refused("40403")),
                (self.field(Json, {}).write({"v": 1}), {}, Refused("is JSON, not AVRO")),
                (foreign, {}, Refused("the type Other")),
                (foreign, {"skip-other-types": True}, "no row")):
            judge(self.convert("INT", given, self.options(subject) | options), expected)

    def test_namesakes(self):
        own, other = (self.subject(Avro, record(f"{it}.Created", v="int")) for it in "ab")
        for writer, skips, shown in (own, True, "1"), (other, True, "no row"), (other, False, "1"):
            options = self.options(own) | {"skip-other-types": skips}
            judge(self.convert("INT", writer.write({"v": 1}), options), shown)

    def test_other_values_among_strings(self):
        subject = self.field(Json, {"type": "object", "patternProperties": {"^s": STRING}})
        for value, expected in ({"s": "5"}, "{s=5}"), ({"n": 5}, Refused("quote-mixed")):
            options = self.options(subject) | {"quote-mixed": True}
            data = subject.write({"v": value})
            judge(self.convert("MAP<STRING, STRING>", data, options), expected)

    def test_a_proxy_without_a_route(self):
        class Proxy(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.wfile.write(b"HTTP/1.0 404 Not Found\r\n\r\nno route")

        subject = self.field(Avro, "int")
        with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
            threading.Thread(target=proxy.serve_forever, daemon=True).start()
            urls = {"url": f"http://127.0.0.1:{proxy.server_port},{self.node.registry.url}"}
            result = self.convert("INT", subject.write({"v": 1}), self.options(subject) | urls)
            proxy.shutdown()
        judge(result, "1")

    def test_decimals_of_connect(self):
        """By default, Connect's converter writes the unscaled number in base64."""
        price = JSON_PRICE | {"connect.type": "bytes"}
        coarse = price | {"connect.parameters": {"scale": "1"}}
        table = self.options(self.field(Json, price))
        for field, text, expected in ((price, b"BOI=", "12.50"), (price, b"/w==", "-0.01"),
                                      ({"oneOf": [{"type": "null"}, coarse]}, b"BOI=", "125.00"),
                                      (price, b"12.50", Refused("does not fit")),
                                      ("string", b"1250", Refused("does not fit"))):
            data = self.field(Json, field).write({})[:5] + b'{"v":"%s"}' % text
            judge(self.convert("DECIMAL(9, 2)", data, table), expected)

    def test_protobuf_of_connect(self):
        """Names that protoc refuses."""
        text = """syntax = "proto3"; package my-db.shop;
            message M { V v = 1; message V { int32 id = 1; int32 _id = 2; } }"""
        subject = types.SimpleNamespace(subject="dialect-value")
        number = self.client.register_schema(subject.subject, Schema(text, "PROTOBUF"))
        data = number.to_bytes(5) + bytes.fromhex("00 0a04 0801 1002")
        self.copy(subject, data, "ROW<`id` INT, `_id` INT>", "{id=1, _id=2}",
                  "--value-message", "my-db.shop.M")

    def test_single_columns(self):
        for kind, schema, value, column, shown in (
                (Avro, {"type": "string"}, "a", "STRING", "a"),
                (Avro, {"type": "bytes"}, b"\2\xff", "BYTES", "02ff"),
                (Json, {"type": "integer"}, 5, "BIGINT", "5")):
            subject = self.subject(kind, schema)
            self.copy(subject, subject.write(value), column, shown)

    def test_message_indexes(self):
        subject = self.subject(Protobuf, """syntax = "proto3"; package p;
            message A { int32 v = 1; }
            message B { int32 v = 1; message C { int32 v = 1; } message D { int32 v = 1; } }""")
        for name in ("p.A", "p.B", "p.B.C", "p.B.D"):
            data = subject.write({"v": 1}, name)
            self.copy(subject, data, "INT", "1", "--value-message", name[-1])
        for given, why in ((data, "the type p.B.D"), (data[:5] + b"\2\4", "no message at")):
            judge(self.convert("INT", given, self.options(subject)), Refused(why))

    def test_syntaxes(self):
        subject = self.subject(Protobuf, 'syntax = "proto2"; message M { optional string v = 1; }')
        data = subject.write({"v": "a"})[:-1] + b"\xff"
        judge(self.convert("STRING", data, self.options(subject)), Refused("UTF-8"))
        for syntax, field, value, column, shown in (
                ('syntax = "proto2"', "optional group V = 1 { required int32 n = 2; }", {"n": 1},
                 "ROW<`n` INT>", "{n=1}"),
                ('edition = "2023"', "int32 v = 1;", None, "INT", "null"),
                ('edition = "2023"', "int32 v = 1 [features.field_presence = IMPLICIT];", None,
                 "INT", "0")):
            subject = self.subject(Protobuf, f"{syntax}; message M {{ {field} }}")
            self.copy(subject, subject.write({"v": value}), column, shown)

    def test_registered_by_the_serializer(self):
        subject = self.field(Protobuf, f"map<int32, bool> m = 1; message N {{ {PRICE} }}")
        subject.context.topic, subject.subject, subject.config = "own", "own-value", {}
        data = subject.write({"v": decimal_message(1250, 2)}, "M.N")
        self.copy(subject, data, "DECIMAL(9, 2)", "12.50", "--value-message", "N")

    def test_references(self):
        draft = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
        short = {"$defs": {"s": {"type": "string", "maxLength": 1}}}
        for name, root in (("dir/s.json", {}), ("urn:example:s", draft)):
            schema = root | json_object(v={"$ref": f"{name}#/$defs/s"})
            subject = self.subject(Json, schema, {name: root | short})
            self.copy(subject, subject.write({"v": "5"}), "STRING", "5")
            options = self.options(subject)
            judge(self.convert("STRING", b'{"v":"55"}', options, options), Refused("at most 1"))

    def test_rules(self):
        rule = {"name": "r", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
        body = {"schemaType": "JSON", "schema": "{}", "ruleSet": {"domainRules": [rule]}}
        self.node.registry.post("/subjects/ruled/versions", body).ok()
        options = {"url": self.node.registry.url, "subject": "ruled"}
        judge(self.convert("STRING", b'{"v":"a"}', options, options), Refused("has rules"))

    def test_tls(self):
        pki = self.site.pki
        trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": pki.ca}
        node = self.site.node("sql-mutual", trust | {
            "schema.registry.security.protocol": "SSL", "ssl.enabled.protocols": "TLSv1.3",
            "ssl.keystore.type": "PEM", "ssl.keystore.location": pki.server,
            "listener.name.registry.ssl.client.auth": "required"})
        url = node.registry.url.replace("http:", "https:")
        client = SchemaRegistryClient({"url": url, "ssl.ca.location": pki.ca,
                                       "ssl.certificate.location": pki.client})
        data = Avro(client, "t-value", record("M", v="int")).write({"v": 1})
        node.cli("topic", "create", "t")
        file = self.site.directory / "mutual.properties"
        file.write_text(f"schema.registry.ssl.ca.location={pki.ca}\n"
                        "schema.registry.ssl.keystore.type=PKCS12\n"
                        f"schema.registry.ssl.keystore.location={pki.keystore}\n"
                        f"schema.registry.ssl.keystore.password={pki.password}\n")
        ddl = ("schema", "ddl", "t", "--registry-format", "--registry", url,
               "--command-config", file)
        assert pki.password not in node.cli(*ddl)
        options = options_in(node.cli(*ddl, "--with-secrets"))
        for changes, expected in (
                ({}, "1"),
                ({"ssl.truststore.location": f"{pki.directory}/foreign-ca.crt"}, Refused("TLS")),
                ({"ssl.enabled.protocols": "TLSv1.2"}, Refused("TLS")),
                ({"ssl.typo": ""}, Refused("no option 'ssl.typo'"))):
            judge(self.convert("INT", data, options | changes), expected)
