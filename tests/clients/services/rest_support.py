"""What the tests of the REST proxy share."""

import base64
import dataclasses
import functools
import json
import re
import secrets

from tests.clients.services.web import Web
from tests.clients.suite.report import eventually, expect

V2 = "application/vnd.kafka.v2+json"
AVRO = json.dumps(
    {"type": "record", "name": "Order", "fields": [{"name": "id", "type": ["null", "long"]}]}
)
PROTOBUF = 'syntax = "proto3"; package shop; message Order { string name = 1; }'
JSON_SCHEMA = json.dumps({"title": "Order", "properties": {"id": {"type": "integer"}}})
# For each format of v2: its schema, a value, and a value that does not fit.
FORMATS = {
    "binary": (None, "aGk=", "%"),
    "json": (None, {"b": 1, "a": [True, "é"]}, None),
    "avro": (AVRO, {"id": {"long": 7}}, {"id": "x"}),
    "protobuf": (PROTOBUF, {"name": "n"}, {"name": []}),
    "jsonschema": (JSON_SCHEMA, {"id": 7}, {"id": "x"}),
}
TYPES = {dict: "object", list: "array", str: "string", int: "integer", bool: "boolean"}


def media(format):
    return f"application/vnd.kafka.{format}.v2+json"


def b64(text):
    return base64.b64encode(text if isinstance(text, bytes) else text.encode()).decode()


@functools.cache
def document(web):
    return web.get("/openapi.json").ok()


def fits(value, schema, named):
    """Whether a value has the types and fields of a schema of the OpenAPI document."""
    if "$ref" in schema:
        return fits(value, named[schema["$ref"].split("/")[-1]], named)
    if "anyOf" in schema:
        return any(fits(value, one, named) for one in schema["anyOf"])
    if not schema:
        return True
    kind = "null" if value is None else TYPES.get(type(value), "number")
    if kind not in schema["type"] or value not in schema.get("enum", [value]):
        return False
    if kind == "object":
        own = [schema.get("properties", {}).get(it, schema["additionalProperties"]) for it in value]
        pairs = zip(value.values(), own, strict=True)
        is_complete = set(schema.get("required", [])) <= set(value)
        return is_complete and all(one is not False and fits(it, one, named) for it, one in pairs)
    return kind != "array" or all(fits(it, schema["items"], named) for it in value)


@dataclasses.dataclass(frozen=True)
class Documented(Web):
    """Compares each response with the OpenAPI document."""

    def request(self, method, path, *arguments, **options):
        response = super().request(method, path, *arguments, **options)
        whole = document(Web(self.port, self.tls, self.headers))
        for template in sorted(whole["paths"], key=lambda one: one.count("{")):
            pattern = re.sub(r"\\{\w+\\}", "[^/]+", re.escape(template))
            operation = whole["paths"][template].get(method.lower())
            if operation and re.fullmatch(pattern, path.split("?")[0]):
                replies, status = operation["responses"], str(response.status)
                content = (replies.get(status) or replies[f"{status[0]}XX"]).get("content")
                expect(bool(response.body), bool(content), f"a body for {response.request}")
                if content:
                    schema = content[response.headers["Content-Type"]]["schema"]
                    is_documented = fits(response.json, schema, whole["components"]["schemas"])
                    expect(is_documented, True, f"{response.request} with {response.body[:999]}")
                break
        return response


class Proxy:
    """The proxy of one node, as one user."""

    def __init__(self, node, user="admin"):
        web = node.web("rest", user)
        self.web = Documented(web.port, web.tls, web.headers)
        self.cluster_id = self.web.get("/v3/clusters").ok()["data"][0]["cluster_id"]
        self.v3 = f"/v3/clusters/{self.cluster_id}"

    def topic(self, partitions=1, **fields):
        name = f"rest-{secrets.token_hex(4)}"
        body = {"topic_name": name, "partitions_count": partitions} | fields
        self.web.post(f"{self.v3}/topics", body).ok(201)
        return name

    def produce(self, topic, records, format="json", **fields):
        body = {"records": records} | fields
        return self.web.post(f"/topics/{topic}", body, content_type=media(format))

    def fill(self, topic, values, partition=0):
        result = self.produce(topic, [{"value": it, "partition": partition} for it in values]).ok()
        expect({one["error"] for one in result["offsets"]}, {None}, "the errors of a produce")

    def follow(self, url):
        """The resource at a link."""
        expect(url.startswith(self.web.url), True, f"{url} leads to the proxy")
        return self.web.get(url.removeprefix(self.web.url))

    def consumer(self, group, format="json", **settings):
        return Instance(self, group, format, settings)


class Instance:
    """A consumer instance that starts at the earliest offset."""

    def __init__(self, proxy, group, format, settings):
        body = {"format": format, "auto.offset.reset": "earliest"}
        body |= {"consumer.request.timeout.ms": 100}
        body |= {name.replace("_", "."): value for name, value in settings.items()}
        created = proxy.web.post(f"/consumers/{group}", body, content_type=V2).ok()
        self.web, self.format = proxy.web, format
        self.path = created["base_uri"].removeprefix(proxy.web.url)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.web.delete(self.path)

    def post(self, path, body=None):
        return self.web.post(self.path + path, body, content_type=V2)

    def get(self, path, body=None):
        return self.web.request("GET", self.path + path, body, content_type=V2)

    def assign(self, topic):
        self.post("/assignments", partitions(topic)).ok(204)

    def assigned(self):
        return self.get("/assignments").ok()["partitions"]

    def committed(self, topic):
        return [one["offset"] for one in self.get("/offsets", partitions(topic)).ok()["offsets"]]

    def poll(self, query="timeout=30000"):
        return self.web.get(f"{self.path}/records?{query}", headers={"Accept": media(self.format)})

    def values(self, count):
        """The values of the next `count` records."""
        found = []

        def more():
            found.extend(record["value"] for record in self.poll("timeout=500").ok())
            return len(found)

        eventually(more, count, "the number of records")
        return found


def partitions(topic, index=0):
    return {"partitions": [{"topic": topic, "partition": index}]}
