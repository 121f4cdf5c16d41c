"""Protobuf's lookups and records, compared with protoc and Google's library for Python.

PROTOBUF_SEEDS=FIRST:END chooses other generated files, or more of them.
"""

import base64
import json
import os

import pytest

from tests.clients.services.rest_support import Proxy
from tests.clients.services.test_serializers import HERE, PYTHON, adapter, peer
from tests.clients.suite.report import expect
from tests.cluster import install

pytestmark = pytest.mark.xdist_group("services-protobuf")

SEEDS = range(*map(int, os.environ.get("PROTOBUF_SEEDS", "0:8").split(":")))
RULES = [{"name": "rules.proto", "subject": "rules.proto", "version": 1}]
PAID, REFUNDED = "message Paid { int32 paid = 1; }", "message Refunded { int32 refunded = 1; }"
LOOK_UP, NORMALIZE = {"auto.register.schemas": False}, {"normalize.schemas": True}


@pytest.fixture(scope="module")
def oracle(tmp_path_factory):
    out = tmp_path_factory.mktemp("protobuf")
    path = f"{out}:{HERE.parents[2]}"
    with peer("protoc", [PYTHON, HERE / "protobuf/oracle.py", out], PYTHONPATH=path) as oracle:
        yield oracle


@pytest.fixture(scope="module")
def generated(oracle):
    return oracle.call("generate", seeds=list(SEEDS))


def post(site, path, text, references=()):
    body = {"schemaType": "PROTOBUF", "schema": text, "references": references}
    return site.plain.registry.post(f"/subjects/{path}", body)


@pytest.fixture
def cases(site, generated):
    """Each generated file is version 1 of a subject. Version 2 differs in a custom option."""
    post(site, "rules.proto/versions", (HERE / "protobuf/rules.proto").read_text()).ok()
    found = [dict(case) for case in generated]
    for case in found:
        path = f"{case['name']}-value/versions"
        case["id"] = post(site, path, case["text"], RULES).ok()["id"]
        later = post(site, path, case["text"].replace("revision) = 1", "revision) = 2"), RULES)
        expect(later.ok()["version"], 2, f"the next version of {case['name']}")
    return found


def read(proxy, topic, view):
    page = proxy.web.get(f"{proxy.v3}/topics/{topic}/records?format={view}").ok()
    return [one["value"]["data"] for one in page["data"]]


def test_a_file_is_found_by_text_and_descriptor(site, cases):
    for case in cases:
        plain, normal = f"{case['name']}-value", f"{case['name']}-normal"
        post(site, f"{normal}/versions?normalize=true", case["text"], RULES).ok()
        paths = [plain, normal, f"{plain}/versions"]
        for path in paths + [f"{path}?normalize=true" for path in paths]:
            for form in ("text", "descriptor"):
                found = post(site, path, case[form], RULES).json
                expect(found.get("version", found), 1, f"the {form} at {path}")


def test_a_descriptor_is_stored_and_served_with_its_custom_options(site, cases):
    for case in cases:
        name = case["name"]
        id = post(site, f"{name}-compiled/versions", case["descriptor"], RULES).ok()["id"]
        for query in ("", "?format=serialized"):
            served = site.plain.registry.get(f"/schemas/ids/{id}{query}").ok()["schema"]
            # Without its options, the schema would find the later version.
            expect(post(site, f"{name}-value", served, RULES).ok()["version"], 1, name + query)


@pytest.mark.parametrize("language", ["js", "go"])
def test_go_and_javascript_find_custom_options(site, oracle, cases, language):
    install("serializers")
    common = {"url": site.plain.registry.url, "login": "a:b", "format": "PROTOBUF", "value": {}}
    # The libraries of Go's client are older than editions.
    chosen = [one for one in cases if language == "js" or "edition" not in one["text"]]
    files = oracle.call("compile", texts={one["name"]: one["text"] for one in chosen})
    with adapter(language, files) as client:
        for case in chosen:
            names = {"topic": case["name"], "message": f"{case['name']}.Probe"}
            payload = client.call("write", mode="look-up", **common, **names)["payload"]
            found = int.from_bytes(base64.b64decode(payload)[1:5])
            expect(found, case["id"], f"the id of {case['name']} in {language}")


def test_records_keep_their_values(site, oracle, cases):
    node, proxy = site.plain, Proxy(site.plain)
    registry = ("--registry", node.registry.url)
    for case in cases:
        topic, records, id = proxy.topic(), case["records"], case["id"]
        post(site, f"{topic}-value/versions", case["text"], RULES).ok()
        framed = [id.to_bytes(5) + b"\0" + base64.b64decode(one["bytes"]) for one in records]
        proxy.produce(
            topic, [{"value": base64.b64encode(it).decode()} for it in framed], "binary"
        ).ok()
        standard = read(proxy, topic, "schema")
        plain = node.cli("consume", topic, "--decode", "value", *registry)
        node.cli("produce", topic, "--encode", "value", *registry, input=plain)
        values = [{"value": one} for one in standard + [one["json"] for one in records]]
        proxy.produce(topic, values, "protobuf", value_schema_id=id).ok()
        # Eight characters are the id and the message's index.
        stored = [one[8:] for one in read(proxy, topic, "binary")]
        served = node.registry.get(f"/schemas/ids/{id}?format=serialized").ok()["schema"]
        for at, (line, value) in enumerate(zip(plain.splitlines(), standard, strict=True)):
            forms = {"encodings": stored[at :: len(records)], "texts": [line, json.dumps(value)]}
            original, *copies = oracle.call(
                "values", name=case["name"], served=served, **forms
            )
            expect(copies, [original] * 6, f"record {at} of {case['name']}")


def test_a_nested_message_after_a_map_keeps_its_type(site, oracle):
    head = 'syntax = "proto3"; package %s; message Events { map<string, string> labels = 1; %s }'
    texts = {name: head % (name, it) for name, it in (("one", PAID), ("two", PAID + REFUNDED))}
    oracle.call("compile", texts=texts)
    proxy = Proxy(site.plain)
    for name, is_registered, settings, wanted in (
        ("two", False, NORMALIZE, {"paid": 5}),
        ("two", True, NORMALIZE, {"paid": 5}),
        ("two", True, {}, {"paid": 5}),
        ("one", True, LOOK_UP, {"paid": 5}),
        ("two", True, LOOK_UP, "refused"),
    ):
        topic = proxy.topic()
        if is_registered:
            post(site, f"{topic}-value/versions", texts[name]).ok()
        record = {"name": name, "message": f"{name}.Events.Paid", "value": {"paid": 5}}
        target = {"url": site.plain.registry.url, "topic": topic, "settings": settings}
        try:
            payload = oracle.call("serialize", **record, **target)
            proxy.produce(topic, [{"value": payload}], "binary").ok()
            (found,) = read(proxy, topic, "schema")
        except RuntimeError as error:
            found = "refused" if "Declare nested messages before map" in str(error) else error
        expect(found, wanted, f"{name} with {settings}")


def test_a_descriptor_finds_what_has_lost_its_options(site, oracle):
    """A compiler drops options of source retention, and Confluent's registry all custom ones."""
    text = """syntax = "proto3"; import "google/protobuf/descriptor.proto";
        extend google.protobuf.FieldOptions {
          bool personal = 50011; bool hint = 50012 [retention = RETENTION_SOURCE];
        }
        message User { string mail = 1%s; }"""
    whole, bare = text % " [(personal) = true, (hint) = true]", text % ""
    oracle.call("compile", texts={"user": whole})
    record = {"name": "user", "message": "User", "value": {}, "url": site.plain.registry.url}
    for topic, versions in (("user-whole", [whole]), ("user-both", [whole, bare])):
        ids = [post(site, f"{topic}-value/versions", one).ok()["id"] for one in versions]
        expect(len(set(ids)), len(ids), f"the ids of {topic}")
        payload = oracle.call("serialize", topic=topic, settings=LOOK_UP, **record)
        expect(int.from_bytes(base64.b64decode(payload)[1:5]), ids[-1], f"the id for {topic}")
