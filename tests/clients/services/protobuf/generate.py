"""Seeded .proto files, and values for their messages."""

import itertools
import math
import random
import struct

HEADS = ['syntax = "proto2";', 'syntax = "proto3";', 'edition = "2023";', 'edition = "2024";']
INTEGERS = [kind + bits for kind in "int uint sint fixed sfixed".split() for bits in ("32", "64")]
KEYS = [*INTEGERS, "bool", "string"]
SCALARS = [*KEYS, "float", "double", "bytes", "Color"]
KNOWN = "Any Timestamp Duration Struct Value ListValue FieldMask Empty".split()
KNOWN += [f"{kind}Value" for kind in "Double Float Int64 UInt32 Bool String Bytes".split()]
IMPORTS = "any timestamp duration struct field_mask empty wrappers".split()
DEFAULTS = {"float": "3.14159265358", "double": "-inf", "int64": "-0x10", "Color": "BLUE"}
DEFAULTS |= {"string": '"é\\n"', "bytes": '"\\xff\'"', "bool": "true"}
OPTIONS = [
    "deprecated = true",
    "(rules.personal) = true",
    "(.rules.personal) = false",
    "(rules.levels) = HIGH, (rules.levels) = LOW",
    "(rules.rule).least = -0x7, (rules.rule).inner.ratio = 0.123456789",
    "(rules.rule) = {}",
    "(rules.rule) = { tags: ['b', 'a'] level: 1 strict: False salt: '\\377' }",
    "(rules.rule) = { limits { key: 'z' value: 0 } limits { key: 'a' value: 2 } ratio: 1e3 }",
]
FEATURES = [
    "field_presence = IMPLICIT",
    "repeated_field_encoding = EXPANDED",
    "message_encoding = DELIMITED",
    "utf8_validation = NONE",
]
TEXTS = ["", "a", "NaN", "12", 'é"\\\n\0😀']


class File:
    """Its first message is `Record`, and its last one the empty `Probe`."""

    def __init__(self, seed):
        self.seed, self.random, self.names = seed, random.Random(seed), itertools.count()
        self.is_proto2, self.is_edition = seed % 4 == 0, seed % 4 > 1

    def text(self):
        imports = [f"google/protobuf/{name}" for name in IMPORTS] + ["rules"]
        self.random.shuffle(imports)
        lines = [HEADS[self.seed % 4], f"package seed{self.seed};"]
        lines += [f'import "{name}.proto";' for name in imports]
        lines.append("option (rules.revision) = 1;")
        if self.is_edition:
            lines += [f"option features.{one};" for one in self.random.sample(FEATURES, 2)]
        local = "local " if self.seed % 4 == 3 else ""
        lines.append(f"{local}enum Color {{ RED = 0; BLUE = 5; GREY = -1; }}")
        lines.append(f"message Record {{ {local}message Part {{ {self.body(4)} }}")
        return "\n".join([*lines, self.body(10), "}", "message Probe {}"])

    def body(self, count):
        numbers = self.random.sample([*range(1, 40), 2047, 2**29 - 1], count + 2)
        shapes = ["single", "single", "present", "repeated", "map", "group"]
        lines = [self.field(number, self.random.choice(shapes)) for number in numbers[2:]]
        members = " ".join(self.field(number, "member") for number in numbers[:2])
        lines.insert(self.random.randrange(count), f"oneof choice {{ {members} }}")
        lines += [
            "reserved 50 to 60, 45;",
            "reserved old;" if self.is_edition else "reserved 'old';",
        ]
        return "\n".join(lines)

    def field(self, number, shape):
        choice, index = self.random.choice, next(self.names)
        known = f"google.protobuf.{choice(KNOWN)}"
        kind = choice([choice(SCALARS), choice(SCALARS), known, choice(["Record", "Part"])])
        options = self.random.sample(OPTIONS, choice([0, 0, 1]))
        options += choice([[], [], [], [f"json_name = 'Json {index}'"]])
        label = "optional" if self.is_proto2 and shape not in ("member", "map") else ""
        if shape == "group" and self.is_proto2:
            return f"repeated group Group{index} = {number} {{ required sint32 id = 1; }}"
        if shape == "map":
            kind = f"map<{choice(KEYS)}, {kind}>"
        elif shape == "repeated":
            label = "repeated"
            if kind in INTEGERS and not self.is_edition:
                options.append(f"packed = {choice(['true', 'false'])}")
        elif shape == "present" and kind in SCALARS:
            label = "" if self.is_edition else "optional"
            if self.is_edition:
                options.append(
                    f"features.field_presence = {choice(['EXPLICIT', 'LEGACY_REQUIRED'])}"
                )
            if kind in DEFAULTS and (self.is_edition or self.is_proto2):
                options.append(f"default = {DEFAULTS[kind]}")
        brackets = f" [{', '.join(options)}]" if options else ""
        return f"{label} {kind} my_field{index} = {number}{brackets};"


class Values:
    """`packed` are the classes that an `Any` may hold."""

    def __init__(self, seed, packed):
        self.random, self.packed = random.Random(seed), packed

    def scalar(self, field):
        choice, kind = self.random.choice, field.cpp_type
        if kind in (field.CPPTYPE_FLOAT, field.CPPTYPE_DOUBLE):
            layout = "f" if kind == field.CPPTYPE_FLOAT else "d"
            (number,) = struct.unpack_from(layout, self.random.randbytes(8))
            special = choice([0.0, -0.0, 0.1, math.inf, -math.inf, math.nan])
            return special if math.isnan(number) else choice([number, special])
        if kind == field.CPPTYPE_ENUM:
            return choice([0, 5, -1] + ([] if field.enum_type.is_closed else [77]))
        if field.type == field.TYPE_BYTES:
            return self.random.randbytes(choice([0, 1, 5, 200]))
        if kind in (field.CPPTYPE_STRING, field.CPPTYPE_BOOL):
            return choice(TEXTS if kind == field.CPPTYPE_STRING else [False, True])
        size = 2**32 if kind in (field.CPPTYPE_INT32, field.CPPTYPE_UINT32) else 2**64
        least = -size // 2 if kind in (field.CPPTYPE_INT32, field.CPPTYPE_INT64) else 0
        return choice([0, least, least + size - 1, least + self.random.randrange(size)])

    def fill(self, message, depth=0):
        choice = self.random.choice
        message.SetInParent()
        free = choice([None, True, -0.5, "x", [], {}, [None, {"b": 1, "a": [2]}]])
        match message.DESCRIPTOR.name:
            case "Any":
                if kind := choice([None, *self.packed]):
                    message.Pack(self.fill(kind(), depth + 1))
            case "Timestamp" | "Duration":
                message.FromNanoseconds(
                    self.random.randint(-(10**9), 10**9) * 10 ** choice(range(10))
                )
            case "FieldMask":
                message.paths.extend(choice([[], ["a_b.c", "d"]]))
            case "Struct":
                message.update({choice(TEXTS): free})
            case "ListValue":
                message.append(free)
            case "Value":
                setattr(
                    message, *choice([("null_value", 0), ("number_value", 0), ("string_value", "")])
                )
            case _:
                for field in message.DESCRIPTOR.fields:
                    if field.is_required or self.random.random() < 0.9 - depth / 4:
                        self.set(message, field, depth + 1)
        return message

    def set(self, message, field, depth):
        kind, value = field.message_type, getattr(message, field.name)
        for _ in range(self.random.randint(1, 3) if field.is_repeated else 1):
            if kind and kind.GetOptions().map_entry:
                key = self.scalar(kind.fields[0])
                if kind.fields[1].message_type:
                    self.fill(value[key], depth)
                else:
                    value[key] = self.scalar(kind.fields[1])
            elif kind:
                self.fill(value.add() if field.is_repeated else value, depth)
            elif field.is_repeated:
                value.append(self.scalar(field))
            else:
                setattr(message, field.name, self.scalar(field))
