"""A filter, a window, a join and an upsert in one format, on topics of Confluent's serializers."""

import time
from datetime import UTC, datetime
from decimal import Decimal

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from tests.clients.suite.report import expect

from .cases import CENTS, JSON_PRICE, formatted, logical, money
from .confluent import IMPORTS, Avro, Json, Protobuf, decimal_message, json_object, record

START_S = int(time.time()) // 60 * 60 - 600
STATEMENTS = """
INSERT INTO {0}_large SELECT id, customer, price, lines, note, record_key
FROM {1} WHERE price > 100 AND lines[1].amount = 2;
INSERT INTO {0}_minutes SELECT window_start, CAST(SUM(price) AS DECIMAL(9, 2))
FROM TUMBLE(TABLE {1}, DESCRIPTOR(event_time), INTERVAL '1' MINUTE)
GROUP BY window_start, window_end;
INSERT INTO {0}_joined SELECT o.id, c.city
FROM {1} o JOIN {0}_customers c ON o.customer = c.record_key.name;
INSERT INTO {0}_mirror SELECT city, record_key FROM {0}_cities;
"""
AVRO = {"id": "long", "price": money(2), "at": logical("timestamp-micros"),
        "lines": {"type": "array", "items": "Line"},
        "note": (["null", "string"], {"default": None})}
JSON = {"id": "integer", "price": JSON_PRICE, "at": formatted("date-time"),
        "lines": {"type": "array", "items": {"$ref": "line.json"}}}
PROTOBUF = {"id": "int32", "price": "confluent.type.Decimal", "at": "google.protobuf.Timestamp",
            "lines": "repeated Line", "note": "optional string"}


class Shop:
    def __init__(self, node, client, kind):
        self.node, self.client, self.kind, self.name = node, client, kind, kind.TYPE.lower()
        order = "id customer price lines"
        self.old = self.subject("orders-value", order)
        fields = {"orders": f"{order} note", "large": f"{order} note", "minutes": "at price",
                  "joined": "id city", "customers": "city", "cities": "city", "mirror": "city"}
        self.values = {topic: self.subject(f"{topic}-value", it) for topic, it in fields.items()}
        self.keys = {topic: self.subject(f"{topic}-key", "name")
                     for topic in fields if topic not in ("minutes", "joined")}
        for topic in fields:
            node.cli("topic", "create", f"{self.name}_{topic}", "--partitions", "1")
        orders = "`protobuf_orders$All.M`" if kind is Protobuf else f"{self.name}_orders"
        self.statements = STATEMENTS.format(self.name, orders)
        self.flags = [f"--upsert={self.name}_{topic}" for topic in ("cities", "mirror")]

    def subject(self, name, fields):
        """A record with these fields, which are strings unless the format's table has them."""
        types = {Avro: AVRO, Json: JSON, Protobuf: PROTOBUF}[self.kind]
        fields = {field: types.get(field, "string") for field in fields.split()}
        start = self.client, f"{self.name}_{name}"
        if self.kind is Avro:
            line = {"Line": record("Line", amount="int")}
            return Avro(*start, record("M", **fields), line if "lines" in fields else {})
        if self.kind is Json:
            closed = json_object(**fields) | {"additionalProperties": False}
            return Json(*start, closed, {"line.json": json_object(amount="integer")})
        body = "".join(f"{kind} {field} = {number} {CENTS if field == 'price' else ''};"
                       for number, (field, kind) in enumerate(fields.items(), 1))
        text, message = f"message M {{ {body} }}", "M"
        if name == "orders-value":
            text, message = f"message Other {{ int32 id = 1; }} message All {{ {text} }}", "All.M"
        line = {"line.proto": 'syntax = "proto3"; message Line { int32 amount = 1; }'}
        text = f'syntax = "proto3"; {IMPORTS} import "line.proto"; {text}'
        return Protobuf(*start, text, line, message)

    def price(self, cents):
        forms = {Avro: Decimal(cents) / 100, Json: cents / 100, Protobuf: decimal_message(cents, 2)}
        return forms[self.kind]

    def order(self, id, customer, cents, **more):
        fields = {"id": id, "customer": customer, "price": self.price(cents)}
        return fields | {"lines": [{"amount": 2}, {"amount": id}]} | more

    def minute(self, number, cents):
        at = datetime.fromtimestamp(START_S + 60 * number, UTC)
        return {"at": at if self.kind is Avro else f"{at:%FT%TZ}", "price": self.price(cents)}

    def fill(self):
        orders, producer = self.values["orders"], Producer(self.node.kafka_config())
        records = [("orders", "ann", self.old.write(self.order(1, "ann", 12050)), 10),
                   ("orders", "bob", orders.write(self.order(2, "bob", 1501, note="")), 40),
                   ("orders", "bob", None, 50),
                   ("orders", None, orders.write(self.order(3, "bob", 30000, note="Zoë")), 80)]
        if self.kind is Protobuf:
            records.append(("orders", "ann", orders.write({"id": 4}, "Other"), 90))
        for topic in ("customers", "cities"):
            for name, city in (("ann", "Oslo"), ("bob", "Lima"), ("ann", None)):
                records.append((topic, name, city and self.values[topic].write({"city": city}), 0))
        for topic, name, value, second in records:
            key = name and self.keys[topic].write({"name": name})
            producer.produce(f"{self.name}_{topic}", value, key,
                             timestamp=(START_S + second) * 1000)
        expect(producer.flush(60), 0, "unsent records")

    def records(self, topic):
        settings = {"group.id": "sql", "enable.auto.commit": False, "enable.partition.eof": True}
        with Consumer(self.node.kafka_config() | settings) as consumer:
            consumer.assign([TopicPartition(f"{self.name}_{topic}", 0, OFFSET_BEGINNING)])
            while not (one := consumer.poll(60)).error():
                yield (one.key() and self.keys[topic].read(one.key())["name"],
                       one.value() and self.values[topic].read(one.value()))

    def check(self):
        absent = {"note": None} if self.kind is Avro else {}
        for topic, expected in {
            "large": [("ann", self.order(1, "ann", 12050, **absent)),
                      (None, self.order(3, "bob", 30000, note="Zoë"))],
            "minutes": [(None, self.minute(0, 13551)), (None, self.minute(1, 30000))],
            "joined": [(None, {"id": id, "city": city})
                       for id, city in enumerate(("Oslo", "Lima", "Lima"), 1)],
            "mirror": [("ann", {"city": "Oslo"}), ("bob", {"city": "Lima"}), ("ann", None)],
        }.items():
            found = list(self.records(topic))
            expect(sorted(found, key=str) if topic == "joined" else found, expected,
                   f"{self.name}_{topic}")
