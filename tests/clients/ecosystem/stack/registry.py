"""Apicurio Registry stores in a topic the Avro schemas of a producer that keeps adding fields."""

import functools
import json
from http import HTTPStatus
from urllib.error import HTTPError

from confluent_kafka.serialization import MessageField, SerializationContext

from tests.clients.ecosystem.programs import PATIENCE_S, http
from tests.clients.suite.report import expect
from tests.cluster.admin import partitions
from tests.cluster.ports import free_port

from . import packages, topics
from .deployment import HOST
from .flow import STEP, Flow, check_records

CONTEXT = SerializationContext("orders", MessageField.VALUE)
FIELDS = [{"name": "id", "type": "long"}, {"name": "customer", "type": "string"},
          {"name": "amount", "type": "long"}]
# So that each step of the flow registers a schema.
ORDERS_PER_VERSION = STEP // 2
# By default the client asks for associations. Apicurio has none, and that request can hang.
BY_TOPIC = {"subject.name.strategy.type": "TOPIC"}


def extras(order):
    return {f"extra{n}": order["id"] + n for n in range(order["id"] // ORDERS_PER_VERSION)}


def schema(fields):
    return json.dumps({"type": "record", "name": "Order", "fields": [*FIELDS, *fields]})


class Registry:
    def __init__(self, deployment, name):
        self.deployment, port = deployment, free_port()
        url = f"http://{HOST}:{port}/apis/ccompat/v7"
        self.versions_url = f"{url}/subjects/orders-value/versions"
        self.avro = packages.library("avro", "confluent_kafka.schema_registry.avro")
        clients = packages.library("avro", "confluent_kafka.schema_registry")
        self.client = functools.partial(
            clients.SchemaRegistryClient, {"url": url, "timeout": PATIENCE_S})
        settings = deployment.file(f"{name}.properties", deployment.block("registry", port=port))
        self.program = deployment.java(
            name, f"-Dquarkus.config.locations={settings}", "-Dquarkus.otel.sdk.disabled=true",
            f"-Dquarkus.management.host={HOST}", f"-Dquarkus.management.port={port + 1}",
            "-jar", packages.archive("apicurio") / "quarkus-run.jar",
            binary=packages.conda("openjdk") / "bin/java")
        deployment.until(lambda: http(f"http://{HOST}:{port + 1}/health/ready"), "the registry")

    def writer(self):
        client = self.client()

        @functools.cache
        def serializer(*names):
            fields = [{"name": name, "type": "long", "default": 0} for name in names]
            return self.avro.AvroSerializer(client, schema(fields), conf=BY_TOPIC)

        return topics.writer(self.deployment.client("shop"),
                             lambda one: serializer(*extras(one))(one | extras(one), CONTEXT))

    def reader(self):
        """It has a client of its own, so it must fetch each schema from the registry."""
        decode = self.avro.AvroDeserializer(self.client(), conf=BY_TOPIC)
        return topics.reader(
            self.deployment, "orders", lambda message: decode(message.value(), CONTEXT), "shop")

    def check_refusal(self):
        """A new field without a default is not backward compatible."""
        try:
            http(self.versions_url, "POST", {"schema": schema([{"name": "tax", "type": "long"}])})
        except HTTPError as error:
            expect(error.code, HTTPStatus.CONFLICT, "status for an incompatible schema")
        else:
            raise AssertionError("the registry has accepted an incompatible schema")


def journal_leader(deployment):
    first, *_ = partitions(deployment.admin.any_broker(), "kafkasql-journal")
    return deployment.cluster.broker(first.leader)


def run(deployment):
    registry = Registry(deployment, "first")
    flow = Flow(deployment, registry.writer(), registry.reader())
    flow.lose_node(lambda: journal_leader(deployment))
    wanted = [one | extras(one) for one in flow.finish()]
    flow.check(wanted)
    registry.check_refusal()

    deployment.kill(registry.program)
    registry = Registry(deployment, "second")
    registry.check_refusal()
    expect(len(json.loads(http(registry.versions_url))), 1 + len(extras(wanted[-1])), "versions")
    read = registry.reader()
    deployment.until(lambda: len(read()) >= len(wanted), "all records, by the second registry")
    check_records(read(), wanted)
