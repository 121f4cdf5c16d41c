"""Schemas whose records Confluent's serializers for Python write and read."""

import base64
import importlib
import json
import pathlib
import tempfile

from confluent_kafka import schema_registry
from confluent_kafka.schema_registry import avro, json_schema, protobuf
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from grpc_tools import protoc

from tests.clients.suite.report import expect

KNOWN = [importlib.import_module(f"{name}_pb2").DESCRIPTOR for name in (
    "google.protobuf.descriptor", "google.protobuf.timestamp", "google.protobuf.wrappers",
    "google.type.date", "google.type.timeofday", "google.type.latlng",
    "confluent_kafka.schema_registry.confluent.meta",
    "confluent_kafka.schema_registry.confluent.type.decimal")]
IMPORTS = "".join(f'import "{file.name}";' for file in KNOWN[1:])


def record(title, **fields):
    """An Avro record. A tuple is a field's type and its other attributes."""
    parts = {name: it if isinstance(it, tuple) else (it, {}) for name, it in fields.items()}
    listed = [{"name": name, "type": kind} | more for name, (kind, more) in parts.items()]
    return {"type": "record", "name": title, "fields": listed}


def json_object(**fields):
    fields = {name: {"type": it} if isinstance(it, str) else it for name, it in fields.items()}
    return {"type": "object", "properties": fields}


def decimal_message(unscaled, scale):
    value = unscaled.to_bytes(unscaled.bit_length() // 8 + 1, signed=True)
    return {"value": base64.b64encode(value).decode(), "precision": len(str(abs(unscaled))),
            "scale": scale}


class Subject:
    """Registers a schema, with references from their names to their schemas."""

    def __init__(self, client, subject, schema, references=None):
        self.client, self.subject = client, subject
        self.context = SerializationContext(*subject.rsplit("-", 1))
        listed = []
        for name, referred in (references or {}).items():
            client.register_schema(name, self.described(referred, []))
            listed.append(schema_registry.SchemaReference(name, name, 1))
        self.schema = self.described(schema, listed)
        self.id = client.register_schema(subject, self.schema)
        self.config = {"auto.register.schemas": False, "use.schema.id": self.id}

    def described(self, schema, references):
        text = schema if self.TYPE == "PROTOBUF" else json.dumps(schema)
        return schema_registry.Schema(text, self.TYPE, references)


class Avro(Subject):
    TYPE = "AVRO"

    def write(self, value):
        return avro.AvroSerializer(self.client, self.schema, conf=self.config)(value, self.context)

    def read(self, data):
        return avro.AvroDeserializer(self.client)(data, self.context)


class Json(Subject):
    TYPE = "JSON"

    def write(self, value):
        serializer = json_schema.JSONSerializer(self.schema, self.client, conf=self.config)
        return serializer(value, self.context)

    def read(self, data):
        deserializer = json_schema.JSONDeserializer(None, schema_registry_client=self.client)
        return deserializer(data, self.context)


class Protobuf(Subject):
    """Values are in the JSON mapping."""

    TYPE = "PROTOBUF"

    def __init__(self, client, subject, schema, references=None, message="M"):
        super().__init__(client, subject, schema, references)
        self.message, self.pool = message, descriptor_pool.DescriptorPool()
        files = descriptor_pb2.FileDescriptorSet()
        for file in KNOWN:
            file.CopyToProto(files.file.add())
        with tempfile.TemporaryDirectory() as scratch:
            here = pathlib.Path(scratch)
            (here / "known").write_bytes(files.SerializeToString())
            # As an import, the file gets no warnings of unused imports.
            own = {"own.proto": schema, "all.proto": 'syntax="proto3"; import public "own.proto";'}
            for name, text in (own | (references or {})).items():
                (here / name).write_text(text)
            code = protoc.main(["protoc", f"-I{here}", f"--descriptor_set_in={here}/known",
                                "--include_imports", f"-o{here}/out", "all.proto"])
            expect(code, 0, "the exit code of protoc")
            for file in files.FromString((here / "out").read_bytes()).file:
                self.pool.Add(file)

    def kind(self, message=None):
        # The client would take a cached .proto text for a descriptor.
        self.client.clear_caches()
        descriptor = self.pool.FindMessageTypeByName(message or self.message)
        return message_factory.GetMessageClass(descriptor)

    def write(self, value, message=None):
        kind = self.kind(message)
        # With `use.schema.id`, the serializer finds no nested message.
        config = self.config | ({"use.schema.id": None} if kind.DESCRIPTOR.containing_type else {})
        serializer = protobuf.ProtobufSerializer(kind, self.client, config)
        return serializer(json_format.ParseDict(value, kind()), self.context)

    def read(self, data):
        message = protobuf.ProtobufDeserializer(self.kind(), None, self.client)(data, self.context)
        return json_format.MessageToDict(message, preserving_proto_field_name=True)
