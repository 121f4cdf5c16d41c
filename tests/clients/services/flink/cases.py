"""Values of one field `v`. A Protobuf type is the field's statement."""

from datetime import UTC, date, datetime, time
from decimal import Decimal

from .confluent import Avro, Json, Protobuf, decimal_message, json_object, record


class Refused(str):
    """A part of the expected error."""


def logical(name, kind="long", /, **more):
    return {"type": kind, "logicalType": name} | more


def money(scale, kind="bytes", **more):
    return logical("decimal", kind, precision=9, scale=scale, **more)


def enum(*symbols):
    return {"type": "enum", "name": "E", "symbols": symbols}


def formatted(name):
    return {"type": "string", "format": name}


MISFIT = Refused("does not fit")
BEFORE_1970 = datetime(1969, 12, 31, 23, 59, 59, 999_999, UTC)
NANOS = "1969-12-31T23:59:59.123456789Z"
CENTS = """[(confluent.field_meta) = {
  params: [{key: "precision", value: "9"}, {key: "scale", value: "2"}]}]"""
PRICE = f"confluent.type.Decimal v = 1 {CENTS};"
STATE = "enum E { A = 0; B = 1; } E v = 1;"
CHOICE = "message C { oneof c { int32 a = 1; int32 b = 2; } } C v = 1;"
JSON_PRICE = {"type": "number",
              "connect.parameters": {"scale": "2", "connect.decimal.precision": "9"}}
STRING = {"type": "string"}
INTEGERS = {"type": "array", "items": {"type": "integer"}}
MIXED = {"type": ["string", "integer"]}
EVENTS = [record("a.X", n="int"), record("b.X", n="int"), record("b.Y", n="int")]

# The field's type, a value, the column's type, and the value in SQL. Each is also written back.
ROUND_TRIPS = [
    (Avro, "boolean", True, "BOOLEAN", "true"),
    (Avro, "long", -2**63, "BIGINT", "-9223372036854775808"),
    (Avro, "float", float("inf"), "FLOAT", "Infinity"),
    (Avro, "double", -0.0, "DOUBLE", "-0.0"),
    (Avro, {"type": "array", "items": "double"}, [0.1], "ARRAY<DOUBLE>", "[0.1]"),
    (Avro, {"type": "array", "items": logical("date", "int")}, [1], "ARRAY<DATE>", "[1970-01-02]"),
    (Avro, "string", "Zoë 🦀", "STRING", "Zoë 🦀"),
    (Avro, "bytes", b"\0\xff", "BYTES", "00ff"),
    (Avro, {"type": "fixed", "name": "F", "size": 2}, b"\0\xff", "BYTES", "00ff"),
    (Avro, enum("A", "B"), "B", "STRING", "B"),
    (Avro, ["int", "null"], None, "INT", "null"),
    (Avro, money(2), Decimal("-12.50"), "DECIMAL(9, 2)", "-12.50"),
    (Avro, ["null", money(2, "fixed", name="F", size=8)], Decimal(-1), "DECIMAL(9, 2)", "-1.00"),
    (Avro, logical("decimal", "bytes", precision=50, scale=1), Decimal(1), "BYTES", "0a"),
    (Avro, logical("date", "int"), date(1, 1, 1), "DATE", "0001-01-01"),
    (Avro, logical("time-millis", "int"), time(1, 2, 3, 4000), "TIME(3)", "01:02:03.004"),
    (Avro, logical("time-micros"), 86_400_000_000, "BIGINT", "86400000000"),
    (Avro, logical("timestamp-micros"), BEFORE_1970, "TIMESTAMP_LTZ(6)",
     "1969-12-31T23:59:59.999999Z"),
    (Avro, logical("local-timestamp-nanos"), -1, "TIMESTAMP(9)", "1969-12-31T23:59:59.999999999"),
    (Avro, {"type": "map", "values": {"type": "array", "items": ["null", "int"]}},
     {"a": [1, None]}, "MAP<STRING, ARRAY<INT>>", "{a=[1, null]}"),
    (Avro, ["null", "long", "string"], "5", "ROW<`long` BIGINT, `string` STRING>",
     "{long=null, string=5}"),
    (Avro, EVENTS, ("b.X", {"n": 1}),
     "ROW<`a.X` ROW<`n` INT>, `b.X` ROW<`n` INT>, `Y` ROW<`n` INT>>",
     "{a.X=null, b.X={n=1}, Y=null}"),
    (Protobuf, "sint32 v = 1;", 0, "INT", "0"),
    (Protobuf, "optional int32 v = 1;", None, "INT", "null"),
    (Protobuf, "optional int32 v = 1;", 0, "INT", "0"),
    (Protobuf, "uint32 v = 1;", 2**32 - 1, "BIGINT", "4294967295"),
    (Protobuf, "fixed64 v = 1;", 2**64 - 1, "DECIMAL(20, 0)", "18446744073709551615"),
    (Protobuf, "float v = 1;", "NaN", "FLOAT", "NaN"),
    (Protobuf, "bytes v = 1;", "AP8=", "BYTES", "00ff"),
    (Protobuf, STATE, "B", "STRING", "B"),
    (Protobuf, STATE, 7, "STRING", "7"),
    (Protobuf, CHOICE, {"b": 0}, "ROW<`a` INT, `b` INT>", "{a=null, b=0}"),
    (Protobuf, PRICE, decimal_message(-1250, 2), "DECIMAL(9, 2)", "-12.50"),
    (Protobuf, "google.protobuf.Timestamp v = 1;", NANOS, "TIMESTAMP_LTZ(9)", NANOS),
    (Protobuf, "google.protobuf.UInt32Value v = 1;", 0, "BIGINT", "0"),
    (Protobuf, "google.type.Date v = 1;", {"year": 4, "month": 2, "day": 29}, "DATE", "0004-02-29"),
    (Protobuf, "google.type.TimeOfDay v = 1;", {"nanos": 10**6}, "TIME(3)", "00:00:00.001"),
    (Protobuf, "repeated google.type.LatLng v = 1;", [{"latitude": 1.5}],
     "ARRAY<ROW<`latitude` DOUBLE, `longitude` DOUBLE>>", "[{latitude=1.5, longitude=0.0}]"),
    (Protobuf, "map<int32, string> v = 1;", {"-1": "a"}, "MAP<INT, STRING>", "{-1=a}"),
    (Json, "integer", 2**53 + 1, "BIGINT", "9007199254740993"),
    (Json, "number", 0.1, "DOUBLE", "0.1"),
    (Json, "string", "[1]", "STRING", "[1]"),
    (Json, JSON_PRICE, 12.5, "DECIMAL(9, 2)", "12.50"),
    (Json, formatted("date"), "2000-02-29", "DATE", "2000-02-29"),
    (Json, formatted("date-time"), NANOS, "TIMESTAMP_LTZ(9)", NANOS),
    (Json, {"type": "string", "contentEncoding": "base64"}, "AP8=", "BYTES", "00ff"),
    (Json, {"type": "object", "additionalProperties": INTEGERS}, {"a": [1]},
     "MAP<STRING, ARRAY<BIGINT>>", "{a=[1]}"),
    (Json, json_object(a="integer", b={"type": ["null", "string"]}) | {"required": ["b"]},
     {"b": None}, "ROW<`a` BIGINT, `b` STRING>", "{a=null, b=null}"),
    (Json, {"type": ["null", "integer"], "default": 1}, None, "BIGINT", "null"),
    (Json, MIXED, 5, "STRING", "5"),
    (Json, MIXED, "5", "STRING", '"5"'),
    (Json, {"anyOf": [STRING, {"required": ["a"]}]}, {"a": 1}, "STRING", '{"a":1}'),
    (Json, {"anyOf": [STRING, True]}, 5, "STRING", "5"),
    (Json, STRING | {"anyOf": [{"maxLength": 1}, {"minLength": 3}]}, "5", "STRING", "5"),
    (Json, {}, {"a": [None]}, "STRING", '{"a":[null]}'),
    (Json, {"$ref": "#"}, {"v": {}}, "STRING", '{"v":{}}'),
]

# The type in the record's schema, a value, the type in the table's schema, the column's type, and
# the value in SQL.
READS = [
    (Avro, money(2), Decimal("12.50"), money(4), "DECIMAL(9, 4)", "12.5000"),
    (Avro, money(4), Decimal("0.1251"), money(2), "DECIMAL(9, 2)", Refused("`v`: 0.1251 does not")),
    (Avro, money(0), Decimal(10**8), money(2), "DECIMAL(9, 2)", MISFIT),
    (Avro, logical("timestamp-millis"), 1, logical("timestamp-micros"), "BIGINT", "1000"),
    (Avro, logical("timestamp-micros"), 1, logical("timestamp-millis"), "TIMESTAMP(3)", MISFIT),
    (Avro, "int", 1, ["string", "long"], "ROW<`long` BIGINT>", "{long=1}"),
    (Avro, "long", 2**53 + 1, "double", "DOUBLE", MISFIT),
    (Avro, "bytes", b"\xff", "string", "STRING", MISFIT),
    (Avro, enum("A", "B"), "B", enum("A"), "STRING", "B"),
    (Avro, ["null", "int"], None, "int", "INT NOT NULL", Refused("NULL does not fit")),
    (Avro, record("N", old="int", gone="int"), {"old": 1, "gone": 2},
     record("N", a=("long", {"aliases": ["old"]}), b=(money(2), {"default": "\u0001"})),
     "ROW<a BIGINT, b DECIMAL(9, 2)>", "{a=1, b=0.01}"),
    (Avro, record("N"), {}, record("N", a=(["null", "long"], {"default": None}),
                                   b=("long", {"default": 2**53 + 1}), c=("float", {"default": 1})),
     "ROW<a BIGINT, b BIGINT, c FLOAT>", "{a=null, b=9007199254740993, c=1.0}"),
    (Avro, EVENTS[0], {"n": 1}, EVENTS[0], "ROW<typo INT>", Refused("a.X has no field typo")),
    (Avro, EVENTS, ("b.X", {"n": 1}), EVENTS[::2], "ROW<X ROW<n INT>>", Refused("has no b.X")),
    (Protobuf, "int64 v = 1;", 2**32 + 1, "int32 v = 1;", "INT", MISFIT),
    (Protobuf, "int32 v = 2;", 5, "int32 v = 1;", "INT", "0"),
    (Protobuf, "int32 v = 2;", 5, "optional int32 v = 1;", "INT", "null"),
    (Protobuf, CHOICE, {"a": 5}, CHOICE.replace(" a ", " x "), "ROW<x INT>", "{x=5}"),
    (Protobuf, "string v = 1;", "a", "repeated string v = 1;", "ARRAY<STRING>", "[a]"),
    (Protobuf, "repeated string v = 1;", ["a", "b"], "string v = 1;", "STRING", MISFIT),
    (Protobuf, "int32 v = 1;", 1, STATE, "STRING", "B"),
    (Protobuf, PRICE, decimal_message(5, -1), PRICE, "DECIMAL(9, 2)", "50.00"),
    (Protobuf, PRICE, decimal_message(5, -10**9), PRICE, "DECIMAL(9, 2)", MISFIT),
    (Protobuf, "google.type.Date v = 1;", {"year": 4}, "google.type.Date v = 1;", "DATE", MISFIT),
    (Json, "number", 2.0, "integer", "BIGINT", "2"),
    (Json, "number", 2.5, "integer", "BIGINT", MISFIT),
    (Json, "integer", 2**63, "integer", "BIGINT", MISFIT),
    (Json, "integer", 2**53 + 1, "number", "DOUBLE", MISFIT),
    (Json, "number", 1e300, "number", "FLOAT", MISFIT),
    (Json, "string", "5", "integer", "BIGINT", Refused("'5' does not fit BIGINT")),
    (Json, "string", "2030-01-31t08:30:00-03:30", "string", "TIMESTAMP(3)", "2030-01-31T12:00"),
    (Json, "string", "2030-02-30", "string", "DATE", MISFIT),
]

# The column's type, a value as JSON, the field's type, and what Confluent's deserializer reads.
WRITES = [
    (Avro, "INT", 5, money(2), Decimal("5.00")),
    (Avro, "STRING", "12.50", money(2), MISFIT),
    (Avro, "DECIMAL(9, 3)", 0.125, money(2), MISFIT),
    (Avro, "BIGINT", 2**31, "int", MISFIT),
    (Avro, "DOUBLE", 0.1, "float", MISFIT),
    (Avro, "INT", None, "int", Refused("`v`: NULL does not fit int")),
    (Avro, "STRING", "C", enum("A"), MISFIT),
    (Avro, "STRING", "C", logical("uuid", "string"), MISFIT),
    (Avro, "BIGINT", -1, logical("timestamp-micros"), BEFORE_1970),
    (Avro, "TIMESTAMP(9)", NANOS, logical("timestamp-micros"), MISFIT),
    (Avro, "ROW<a INT>", {"a": 1}, record("N", a="int", b=("int", {"default": 2})),
     {"a": 1, "b": 2}),
    (Avro, "ROW<n INT, m INT>", {"n": 1, "m": 2}, EVENTS[0], Refused("no field m")),
    (Avro, "ROW<`int` INT, `long` INT>", {"int": 1, "long": 2}, ["int", "long"],
     Refused("only one of")),
    (Protobuf, "INT", -1, "uint64 v = 1;", MISFIT),
    (Protobuf, "BIGINT", 2**32, "uint32 v = 1;", MISFIT),
    (Protobuf, "INT", None, "int32 v = 1;", Refused("COALESCE")),
    (Protobuf, "ARRAY<INT>", [None], "repeated int32 v = 1;", Refused("cannot store NULL")),
    (Protobuf, "STRING", "C", STATE, Refused("'C' does not fit [A, B]")),
    (Protobuf, "ROW<a INT, b INT>", {"a": 0, "b": 0}, CHOICE, Refused("oneof c")),
    (Json, "STRING", "[1]", INTEGERS, [1]),
    (Json, "STRING", "[1", INTEGERS, MISFIT),
    (Json, "STRING", "five", MIXED, "five"),
    (Json, "STRING", "5", MIXED, Refused("both as a string and as JSON")),
    (Json, "INT", 5, {"maximum": 4}, Refused("does not match the schema")),
    (Json, "ROW<a INT>", {}, json_object(a="integer") | {"required": ["a"]}, Refused("required")),
]
# The text of a field in JSON without a schema, the column, and what the column has.
PLAIN_READS = [
    ("19.99", "BIGINT", Refused("`v`: 19.99 does not fit BIGINT")),
    ("19.99", "DECIMAL(9, 2)", "19.99"),
    ("19.99", "DOUBLE", "19.99"),
    ("19.999", "DECIMAL(9, 2)", MISFIT),
    ("20.0", "BIGINT", "20"),
    ("[1, 2.5]", "ARRAY<BIGINT>", MISFIT),
    ('{"a": 1e30}', "ROW<a BIGINT>", MISFIT),
    ('"yes"', "BOOLEAN", MISFIT),
    ("9007199254740993", "DOUBLE", MISFIT),
    ("9007199254740993.0", "DOUBLE", MISFIT),
    ("12345678901234567.89", "DOUBLE", MISFIT),
    ("1e-999999999", "DOUBLE", MISFIT),
    ("0.10000000000000001", "DOUBLE", "0.1"),
    ("5.684341886080802e-14", "DOUBLE", "5.6843418860808015E-14"),
    ('"2030-01-31T12:00:00.250999Z"', "TIMESTAMP_LTZ(3)", MISFIT),
    ('{"a": 12345678901234567.89}', "STRING", '{"a":12345678901234567.89}'),
    ("1} {", "BIGINT", Refused("skip-errors")),
]
