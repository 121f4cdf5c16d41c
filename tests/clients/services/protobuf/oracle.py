"""What protoc and Google's Python library make of files and records. Bytes are in base64."""

import base64
import importlib
import json
import pathlib
import subprocess
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient, protobuf
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pool, json_format, message_factory
from google.protobuf.wrappers_pb2 import DoubleValue

from tests.clients.python.protocol import serve
from tests.clients.services.protobuf.generate import File, Values

# OUT is on PYTHONPATH, for the modules that protoc generates.
HERE, OUT = pathlib.Path(__file__).resolve().parent, pathlib.Path(sys.argv[1])
RECORDS = 5


def b64(data):
    return base64.b64encode(data).decode()


def module(name):
    return importlib.import_module(f"{name}_pb2")


def value_of(message):
    """Tells -0.0 from 0.0, and an absent field from a default. The size shows unknown fields."""
    as_json = json_format.MessageToDict(message, descriptor_pool=message.DESCRIPTOR.file.pool)
    return f"{json.dumps(as_json, sort_keys=True)} in {message.ByteSize()} bytes"


def with_imports(pool, file):
    for imported in file.dependencies:
        with_imports(pool, imported).AddSerializedFile(imported.serialized_pb)
    return pool


class Oracle:
    def compile(self, texts):
        """Returns the path of a descriptor set."""
        for name, text in texts.items():
            (OUT / f"{name}.proto").write_text(text)
        protoc = [sys.executable, "-m", "grpc_tools.protoc", f"-I{OUT}", f"-I{HERE}"]
        protoc += [f"--python_out={OUT}", "--include_imports", f"-o{OUT}/set", "rules.proto"]
        subprocess.run([*protoc, *(f"{name}.proto" for name in texts)], check=True)
        importlib.invalidate_caches()
        return f"{OUT}/set"

    def generate(self, seeds):
        texts, cases = {f"seed{seed}": File(seed).text() for seed in seeds}, []
        self.compile(texts)
        for seed, (name, text) in zip(seeds, texts.items(), strict=True):
            kind = module(name).Record
            values = Values(seed, [kind.Part, DoubleValue])
            records = [
                {"bytes": b64(one.SerializeToString()), "json": json_format.MessageToDict(one)}
                for one in (values.fill(kind()) for _ in range(RECORDS))
            ]
            descriptor = b64(kind.DESCRIPTOR.file.serialized_pb)
            cases.append({"name": name, "text": text, "descriptor": descriptor, "records": records})
        return cases

    def values(self, name, served, encodings, texts):
        """Of each encoding, of each JSON text, and of the first encoding by a served descriptor."""
        kind = module(name).Record
        found = [kind.FromString(base64.b64decode(one)) for one in encodings]
        found += [json_format.Parse(text, kind()) for text in texts]
        pool = with_imports(descriptor_pool.DescriptorPool(), kind.DESCRIPTOR.file)
        file = pool.AddSerializedFile(base64.b64decode(served))
        theirs = message_factory.GetMessageClass(file.message_types_by_name["Record"])
        found.append(theirs.FromString(base64.b64decode(encodings[0])))
        return [value_of(message) for message in found]

    def serialize(self, name, message, value, url, topic, settings):
        """Confluent's serializer with a generated class."""
        kind = module(name).DESCRIPTOR.pool.FindMessageTypeByName(message)
        kind = message_factory.GetMessageClass(kind)
        with SchemaRegistryClient({"url": url}) as client:
            serializer = protobuf.ProtobufSerializer(kind, client, settings)
            return b64(serializer(kind(**value), SerializationContext(topic, MessageField.VALUE)))


serve(Oracle(), lambda _: None)
