"""Encodes requests and decodes answers, as dictionaries, by the schemas in Kafka's own jar."""

import dataclasses
import functools
import io
import json
import re
import struct
import uuid
import zipfile

from tests.cluster import CACHE, install

JARS = CACHE / "reference-jars"
NUMBERS = {"bool": ">?", "int8": ">b", "int16": ">h", "uint16": ">H", "int32": ">i", "int64": ">q",
           "float64": ">d"}
NO_ID = uuid.UUID(int=0)
# Corelog's own tagged fields, which Kafka skips: a share state's due letters and waiting records.
OWN_TAGS = {32062, 32063}


@dataclasses.dataclass
class Field:
    """A field, or a whole message, as one version has it."""

    name: str
    kind: str
    flexible: bool
    nullable: bool = False
    tag: int = None
    default: object = None
    fields: list = ()  # of a struct
    names: set = ()  # of the fields of a struct, in all versions
    element: object = None  # of an array


@functools.cache
def schemas():
    if not JARS.with_suffix(".stamp").exists():
        install(JARS.name)
    with zipfile.ZipFile(next(JARS.glob("kafka-clients-*.jar"))) as jar:
        texts = [jar.read(name).decode() for name in jar.namelist()
                 if name.endswith(("Request.json", "Response.json"))]
    parsed = (json.loads(re.sub(r"(?m)^\s*//.*", "", text)) for text in texts)
    return {schema["name"]: schema for schema in parsed}


@functools.cache
def api_names():
    return {schema["apiKey"]: name.removesuffix("Request")
            for name, schema in schemas().items() if name.endswith("Request")}


def within(version, versions):
    if versions == "none":
        return False
    bounds = versions.replace("+", "-32767").split("-")
    return int(bounds[0]) <= version <= int(bounds[-1])


@functools.cache
def message(name, version):
    schema = schemas()[name]
    flexible = within(version, schema["flexibleVersions"])
    common = {each["name"]: each["fields"] for each in schema.get("commonStructs", [])}

    def build(spec, kind):
        nullable = within(version, spec.get("nullableVersions", "none"))
        field = Field(spec["name"], kind, flexible, nullable, spec.get("tag"))
        if kind.startswith("[]"):
            field.kind, field.element = "array", build(spec, kind[2:])
            field.element.nullable = False
        elif members := spec.get("fields") or common.get(kind):
            field.kind, field.names = "struct", {each["name"] for each in members}
            field.fields = [build(each, each["type"]) for each in members
                            if within(version, each["versions"])]
        field.default = default(field, str(spec.get("default", "")))
        return field

    return build(schema, "struct")


def default(field, text):
    if text == "null":
        return None
    if field.kind == "bool":
        return text.lower() == "true"
    if field.kind in NUMBERS:
        return int(text or "0", 0)
    if field.kind == "struct":
        return {each.name: each.default for each in field.fields}
    return {"string": text, "uuid": NO_ID, "array": []}.get(field.kind, b"")


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def read_varint(source):
    byte = source.read(1)[0]
    return byte if byte < 128 else byte & 127 | read_varint(source) << 7


def read_number(source, layout):
    return struct.unpack(layout, source.read(struct.calcsize(layout)))[0]


def encode(field, value):
    if field.kind in NUMBERS:
        return struct.pack(NUMBERS[field.kind], value)
    if field.kind == "uuid":
        return value.bytes
    if field.kind == "struct":
        return b"\xff" if value is None else b"\1" * field.nullable + encode_struct(field, value)
    value = value.encode() if isinstance(value, str) else value
    length = -1 if value is None else len(value)
    head = varint(length + 1) if field.flexible else struct.pack(length_layout(field), length)
    if field.kind == "array":
        return head + b"".join(encode(field.element, each) for each in value or [])
    return head + (value or b"")


def length_layout(field):
    return ">h" if field.kind == "string" else ">i"


def encode_struct(field, value):
    """What only other versions have is left out, what is not given has its default."""
    assert value.keys() <= field.names, f"{field.name} has no {value.keys() - field.names}"
    plain, tagged = b"", []
    for each in field.fields:
        if each.tag is None:
            plain += encode(each, value.get(each.name, each.default))
        elif each.name in value:
            body = encode(each, value[each.name])
            tagged.append(varint(each.tag) + varint(len(body)) + body)
    return plain + varint(len(tagged)) + b"".join(sorted(tagged)) if field.flexible else plain


def decode(field, source):
    if field.kind in NUMBERS:
        return read_number(source, NUMBERS[field.kind])
    if field.kind == "uuid":
        return uuid.UUID(bytes=source.read(16))
    if field.kind == "struct":
        absent = field.nullable and read_number(source, ">b") < 0
        return None if absent else decode_struct(field, source)
    size = read_varint(source) - 1 if field.flexible else read_number(source, length_layout(field))
    if size < 0:
        assert field.nullable, f"{field.name} is null"
        return None
    if field.kind == "array":
        return [decode(field.element, source) for _ in range(size)]
    return source.read(size).decode() if field.kind == "string" else source.read(size)


def decode_struct(field, source):
    value = {each.name: decode(each, source) if each.tag is None else each.default
             for each in field.fields}
    for _ in range(read_varint(source) if field.flexible else 0):
        tag = read_varint(source)
        data = io.BytesIO(source.read(read_varint(source)))
        if tag not in OWN_TAGS:
            tagged = {each.tag: each for each in field.fields}[tag]
            value[tagged.name] = decode(tagged, data)
    return value


def request(api, version, fields):
    """Header and body."""
    body = message(api + "Request", version)
    header = struct.pack(">hhih", schemas()[body.name]["apiKey"], version, 7, 4) + b"test"
    return header + b"\0" * body.flexible + encode(body, fields)


def answer(api, version, frame):
    if api == "ApiVersions" and frame[4:6] == b"\0\x23":
        version = 0  # UNSUPPORTED_VERSION is said so that every client can read it
    body, source = message(api + "Response", version), io.BytesIO(frame)
    header = struct.pack(">i", 7) + b"\0" * (body.flexible and api != "ApiVersions")
    assert source.read(len(header)) == header, f"{api} v{version}: wrong header"
    value = decode(body, source)
    assert not source.read(), f"{api} v{version}: bytes behind the answer"
    return value
