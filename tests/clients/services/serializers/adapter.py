"""Confluent's serializers for Python. test_serializers.py describes the requests."""

import base64
import pathlib
import sys

from confluent_kafka import schema_registry  # noqa: E402
from confluent_kafka.schema_registry import avro, json_schema, protobuf  # noqa: E402
from confluent_kafka.serialization import MessageField, SerializationContext  # noqa: E402
from google.protobuf import (  # noqa: E402
    descriptor_pb2,
    descriptor_pool,
    json_format,
    message_factory,
)

from tests.clients.python.protocol import serve

HEADER = "__value_schema_id"
FILES = descriptor_pb2.FileDescriptorSet.FromString(pathlib.Path(sys.argv[1]).read_bytes())
POOL = descriptor_pool.DescriptorPool()
for file in FILES.file:
    POOL.Add(file)


def message_class(name):
    return message_factory.GetMessageClass(POOL.FindMessageTypeByName(name))


def connect(url, login):
    # The registry has no TLS, and each new client would otherwise load every public authority.
    settings = {"url": url, "basic.auth.user.info": login, "ssl.ca.location": False}
    return schema_registry.SchemaRegistryClient(settings)


class Adapter:
    def write(self, url, login, format, topic, message, value, schema, mode, id):
        config = {
            "auto.register.schemas": mode in ("register", "normalize", "header"),
            "normalize.schemas": mode == "normalize",
            "use.latest.version": mode == "latest",
            "use.schema.id": id if mode == "id" else None,
        }
        if mode == "header":
            config["schema.id.serializer"] = schema_registry.header_schema_id_serializer
        schema = None if mode in ("latest", "id") else schema
        with connect(url, login) as client:
            if format == "AVRO":
                serializer = avro.AvroSerializer(client, schema, conf=config)
            elif format == "JSON":
                serializer = json_schema.JSONSerializer(schema, client, conf=config)
            else:
                serializer = protobuf.ProtobufSerializer(message_class(message), client, config)
                value = json_format.ParseDict(value, message_class(message)())
            context = SerializationContext(topic, MessageField.VALUE, [])
            payload = serializer(value, context)
        parts = {"payload": payload, "header": dict(context.headers).get(HEADER, b"")}
        return {name: base64.b64encode(part).decode() for name, part in parts.items()}

    def read(self, url, login, format, topic, message, payload, header):
        headers = [(HEADER, base64.b64decode(header))] if header else []
        record = base64.b64decode(payload), SerializationContext(topic, MessageField.VALUE, headers)
        with connect(url, login) as client:
            if format == "AVRO":
                return avro.AvroDeserializer(client)(*record)
            if format == "JSON":
                return json_schema.JSONDeserializer(None, schema_registry_client=client)(*record)
            deserializer = protobuf.ProtobufDeserializer(message_class(message), None, client)
            return json_format.MessageToDict(deserializer(*record))


serve(Adapter(), lambda _: None)
