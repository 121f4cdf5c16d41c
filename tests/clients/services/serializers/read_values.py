"""Reads a pickled list of payloads with Confluent's deserializer, and pickles their values.

Usage: read_values.py REGISTRY_URL avro|json TOPIC
"""

import pickle
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient, avro, json_schema
from confluent_kafka.serialization import MessageField, SerializationContext

url, kind, topic = sys.argv[1:]
with SchemaRegistryClient({"url": url}) as client:
    deserializer = avro.AvroDeserializer if kind == "avro" else json_schema.JSONDeserializer
    read = deserializer(schema_str=None, schema_registry_client=client)
    context = SerializationContext(topic, MessageField.VALUE)
    values = [read(payload, context) for payload in pickle.load(sys.stdin.buffer)]
pickle.dump(values, sys.stdout.buffer)
