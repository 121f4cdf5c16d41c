"""Seeded Avro and JSON schemas, each with values as a person writes them and as Python has them."""

import datetime
import decimal
import json
import random
import uuid

from tests.clients.services.avro_pairs import TEXTS

VALUES = 5
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
DRAFTS = ("http://json-schema.org/draft-07/schema#", "https://json-schema.org/draft/2020-12/schema")


def both(value):
    return json.dumps(value), value


def array_of(pairs):
    return f"[{','.join(text for text, _ in pairs)}]", [value for _, value in pairs]


def object_of(pairs):
    members = ",".join(f"{json.dumps(name)}:{text}" for name, (text, _) in pairs.items())
    return f"{{{members}}}", {name: value for name, (_, value) in pairs.items()}


class Cases(random.Random):
    """A type is its schema and a function that makes a value: its JSON, and Python's object."""

    def case(self):
        schema, make = self.record(2, 8)
        return json.dumps(schema | self.top(), indent=1), [make() for _ in range(VALUES)]

    def top(self):
        return {"zeta": {"b": 1.0, "a": 1e-7}, "alpha": self.choice(TEXTS)}

    def name(self):
        return f"n{self.getrandbits(40):x}"

    def several(self, make):
        return [make() for _ in range(self.randrange(3))]

    def type(self, depth):
        if depth == 0 or self.random() < 0.5:
            return self.scalar()
        return self.choice((self.record, self.array, self.union))(depth - 1)

    def array(self, depth):
        items, make = self.type(depth)
        return {"type": "array", "items": items}, lambda: array_of(self.several(make))


class Avro(Cases):
    def record(self, depth, width=3):
        types = {self.name(): self.type(depth) for _ in range(width)}
        fields = [{"name": name, "type": one, "z": 1, "a": 2} for name, (one, _) in types.items()]
        schema = {"type": "record", "name": self.name(), "fields": fields}
        return schema, lambda: object_of({name: make() for name, (_, make) in types.items()})

    def union(self, depth):
        types = [self.scalar(), self.scalar(), self.record(depth)]
        branches = {one.get("name", one["type"]): (one, make) for one, make in types}

        def value():
            label = self.choice([None, *branches])
            if label is None:
                return both(None)
            text, inner = branches[label][1]()
            return f'{{"{label}":{text}}}', inner

        return ["null", *(one for one, _ in branches.values())], value

    def scalar(self):
        return self.choice((self.decimal, self.time, self.simple))()

    def simple(self):
        id = uuid.UUID(int=self.getrandbits(128))
        schema, pairs = self.choice((
            ({"type": "string"}, map(both, TEXTS)),
            ({"type": "int"}, map(both, (0, -(2**31)))),
            ({"type": "long"}, map(both, (1, 2**63 - 1))),
            ({"type": "double"}, map(both, (1.0, 0.1, -1.5e300))),
            ({"type": "bytes"}, [('"5ÿ"', b"5\xff"), ('""', b"")]),
            ({"type": "enum", "name": self.name(), "symbols": ["x", "y"]}, map(both, "xy")),
            ({"type": "string", "logicalType": "uuid"}, [(f'"{id}"', id)]),
        ))
        pairs = list(pairs)
        return schema, lambda: self.choice(pairs)

    def decimal(self):
        precision = self.choice((2, 9, 38, 76))
        scale = self.choice((0, 2, precision))
        fixed = {"type": "fixed", "name": self.name(), "size": precision // 2 + 1}
        logical = {"logicalType": "decimal", "scale": scale, "precision": precision}

        def value():
            digits = self.choice((0, 53, 10**precision - 1, self.randrange(10**precision)))
            number = decimal.Decimal(f"{digits * self.choice((1, -1))}e-{scale}")
            return format(number, self.choice("fe")), number

        return self.choice((fixed, {"type": "bytes"})) | logical, value

    def time(self):
        zone = datetime.timezone(datetime.timedelta(minutes=self.choice((0, -570))))
        kind, logical, part = self.choice((
            ("int", "date", datetime.datetime.date),
            ("int", "time-millis", datetime.datetime.time),
            ("long", "time-micros", datetime.datetime.time),
            ("long", "timestamp-millis", lambda at: at.astimezone(zone)),
            ("long", "timestamp-micros", lambda at: at.astimezone(zone)),
            ("long", "local-timestamp-micros", lambda at: at.replace(tzinfo=None)),
        ))

        def value():
            micros = self.randrange(-(2**52), 2**52)
            micros -= micros % 1000 if "millis" in logical else 0
            moment = part(EPOCH + datetime.timedelta(microseconds=micros))
            return f'"{moment.isoformat()}"', moment

        return {"type": kind, "logicalType": logical}, value


class JsonSchema(Cases):
    def top(self):
        return super().top() | {"title": self.name(), "$schema": self.choice(DRAFTS)}

    def record(self, depth, width=3):
        types = {self.name(): self.type(depth) for _ in range(width)}
        required = self.sample(list(types), width - 1)
        schema = {"type": "object", "properties": {name: one for name, (one, _) in types.items()}}

        def value():
            return object_of({name: types[name][1]() for name in self.choice((required, types))})

        return schema | {"required": required, "additionalProperties": self.random() < 0.5}, value

    def union(self, depth):
        types = [self.scalar(), self.record(depth), self.record(depth)]
        schema = {self.choice(("oneOf", "anyOf")): [one for one, _ in types]}
        return schema, lambda: self.choice(types)[1]()

    def scalar(self):
        schema, texts = self.choice((
            ({"type": "string", "maxLength": 30}, [json.dumps(text) for text in TEXTS]),
            ({"type": "string", "pattern": "^[0-9.]+$"}, ['"12.50"', '"5"']),
            ({"type": "integer", "minimum": -1}, ["-1", "1.0", str(2**53 + 1), str(10**30)]),
            ({"type": "number", "maximum": 1e21}, ["12.50", "-0.0", "1E+2", "0." + "3" * 30]),
            ({"type": ["null", "boolean"]}, ["null", "true"]),
            ({"enum": [1, "1", None]}, ["1", '"1"', "null"]),
        ))
        return schema, lambda: self.choice([(text, json.loads(text)) for text in texts])
