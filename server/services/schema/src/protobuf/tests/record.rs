//! Records, message indexes and columns.

use super::{PROTO2, PROTO3, assert_copies, parse, proto3};
use crate::column::{Column, ColumnType};
use crate::schema::{JsonStyle, SchemaError};

pub(super) const ORDER: &str = concat!(
    r#"{"orderId":"9007199254740993","note":"","lines":{"a":{"count":1,"sku":"AQI="},"#,
    r#""b":{"count":0,"sku":""},"c":{"count":3,"sku":""}},"cash":false,"#,
    r#""at":"2024-01-02T03:04:05.600Z","state":"LOST","weights":[0.1,"NaN"],"#,
    r#""extra":{"@type":"type.googleapis.com/shop.Refund.Reason","why":"late"},"#,
    r#""free":{"a":[null,1.5],"b":"x","c":{}},"rank":0}"#,
);

#[test]
fn records_follow_the_json_mapping() {
    let plain = ORDER.replace(r#""orderId":"9007199254740993""#, r#""order_id":9007199254740993"#);
    let two = r#"{"ID":1,"part":[{"top":"B"}],"byId":{},"deltas":[-1],"[a.b.M.ratio]":0.5}"#;
    let empty = r#"{"orderId":"0","lines":{},"state":"NEW","weights":[]}"#;
    for (schema, json, style, expected) in [
        (PROTO3, ORDER, JsonStyle::Standard, ORDER),
        (PROTO3, ORDER, JsonStyle::Plain, &plain),
        (PROTO3, &plain, JsonStyle::Standard, ORDER),
        (PROTO3, r#"{"note":null}"#, JsonStyle::Standard, empty),
        (PROTO3, &plain.replace("993", "99.30e1"), JsonStyle::Standard, ORDER),
        (PROTO2, two, JsonStyle::Standard, two),
    ] {
        let (schema, mut out) = (parse(schema), Vec::new());
        schema.encode(json, None, &mut out).expect(json);
        assert_eq!(schema.decode(&out, style).expect(json), expected);
    }
}

#[test]
fn a_copy_of_a_record_has_the_same_bytes() {
    let wrapped = "google.protobuf.DoubleValue w = 1;";
    let envelope = "string id = 1; google.protobuf.Any body = 2;";
    let swapped = "optional bool a = 1 [json_name = 'b']; optional bool b = 2 [json_name = 'c'];";
    for (fields, json, hex) in [
        (wrapped, r#"{"w":"NaN"}"#, "0a0909000000000000f87f"),
        (wrapped, r#"{"w":"Infinity"}"#, "0a0909000000000000f07f"),
        (wrapped, r#"{"w":-0.0}"#, "0a09090000000000000080"),
        ("google.protobuf.FloatValue w = 1;", r#"{"w":"-Infinity"}"#, "0a050d000080ff"),
        ("float f = 1;", r#"{"f":-0.0}"#, "0d00000080"),
        (envelope, r#"{"id":"1","body":{}}"#, "0a01311200"),
        (
            envelope,
            r#"{"id":"1","body":{"@type":"x/Login","@value":""}}"#,
            "0a013112090a07782f4c6f67696e",
        ),
        (envelope, r#"{"id":"","body":{"@type":"","@value":"CAE="}}"#, "120412020801"),
        (envelope, r#"{"id":"","body":{"@type":"/A","id":"1"}}"#, "12090a022f4112030a0131"),
        ("map<bool, int32> m = 1;", r#"{"m":{"false":0,"true":1}}"#, "0a04080010000a0408011001"),
        (swapped, r#"{"c":true}"#, "1001"),
        ("int32 n = 1;", r#"{"n":1,"@unknown":"EAIaAXg="}"#, "080110021a0178"),
        ("A a = 1;", r#"{"a":{"@unknown":"EAI="}}"#, "0a021002"),
    ] {
        let imports =
            "import 'google/protobuf/any.proto'; import 'google/protobuf/wrappers.proto';";
        assert_copies(&*parse(&proto3(&format!("{imports} message A {{ {fields} }}"))), json, hex);
    }
}

#[test]
fn indexes_name_the_message() {
    let schema = parse(PROTO3);
    for (name, json, bytes) in [
        (None, r#"{"orderId":150}"#, &[0, 8, 150, 1][..]),
        (Some("shop.Order"), "{}", &[0]),
        (Some(".shop.Refund"), "{}", &[2, 2]),
        (Some("Order.Line"), r#"{"count":1,"sku":""}"#, &[4, 0, 0, 8, 1]),
        (Some("Reason"), r#"{"why":"x"}"#, &[4, 2, 2, 10, 1, b'x']),
    ] {
        let mut out = Vec::new();
        schema.encode(json, name, &mut out).expect(json);
        assert_eq!(out, bytes, "{name:?}");
        if bytes[0] != 0 {
            assert_eq!(schema.decode(bytes, JsonStyle::Standard).expect(json), json);
        }
    }
    // Go counts the entry of `lines` before `Line`.
    assert_eq!(
        schema.decode(&[4, 0, 2], JsonStyle::Plain),
        schema.decode(&[4, 0, 0], JsonStyle::Plain)
    );
    assert_eq!(schema.decode(&[2, 0], JsonStyle::Plain), schema.decode(&[0], JsonStyle::Plain));
    assert_eq!(schema.record_name().as_deref(), Some("shop.Order"));
}

#[test]
fn invalid_records_are_refused() {
    let says = |error: SchemaError, why: &str| {
        assert!(matches!(&error, SchemaError::Invalid(said) if said.contains(why)), "{error:?}");
    };
    let (two, three) = (parse(PROTO2), parse(PROTO3));
    for (schema, name, json, why) in [
        (&three, None, r#"{"nope":1}"#, "no valid shop.Order: unrecognized field name 'nope'"),
        (&three, None, r#"{"card":"1","cash":true}"#, "oneof 'paid'"),
        (&three, None, r#"{"extra":{"@type":"a/X","b":1}}"#, "neither defines nor imports"),
        (&three, None, r#"{"lines":{"a":{"count":-1}}}"#, "found -1, at lines.a.count"),
        (&three, None, r#"{"orderId":9223372036854775808.0}"#, "of type int64"),
        (&three, None, r#"{"orderId":1.5}"#, "of type int64"),
        (&three, None, r#"{"weights":["1e39"]}"#, "of type float"),
        (&three, None, r#"{"state":"NEW#1"}"#, "a value of shop.Order.State"),
        (&three, None, r#"{"@unknown":"EgV4"}"#, "field 2 is cut short, at @unknown"),
        (&three, None, "{} {}", "trailing characters"),
        (&three, Some("Line"), "{}", "several messages named 'Line': choose shop.Order.Line, "),
        (&three, Some("LinesEntry"), "{}", "no message named 'LinesEntry'"),
        (&two, None, "{}", "lacks the required field a.b.M.id"),
        (&parse("enum E { X = 1; }"), None, "{}", "the schema has no message"),
    ] {
        let mut out = vec![7];
        says(schema.encode(json, name, &mut out).expect_err(json), why);
        assert_eq!(out, [7]);
    }
    for (bytes, why) in [
        (&[][..], "does not start with Protobuf message indexes"),
        (&[2, 1], "does not start with Protobuf message indexes"),
        (&[0xfe, 0xff, 0xff, 0x7f], "does not start with Protobuf message indexes"),
        (&[2, 4], "no message at indexes [2]"),
        (&[0, 18, 5, b'a'], "field 2 is cut short"),
        (&[0, 18, 1, 0xff], "UTF-8"),
    ] {
        says(three.decode(bytes, JsonStyle::Standard).expect_err(why), why);
    }
    let text = "import 'google/protobuf/wrappers.proto';
        message A { google.protobuf.BoolValue w = 1; }";
    let decoded = parse(&proto3(text)).decode(&[0, 10, 2, 16, 1], JsonStyle::Plain);
    says(decoded.expect_err("a wrapper with a field 2"), "has fields of another type");
}

#[test]
fn columns_have_flinks_types() {
    use ColumnType::*;
    let column = |name: &str, kind, nullable| Column { name: name.to_owned(), kind, nullable };
    let element = |kind| Box::new(column("", kind, false));
    let line = Row(vec![column("count", BigInt, false), column("sku", Bytes, false)]);
    let any = Row(vec![column("type_url", String, false), column("value", Bytes, false)]);
    let expected = [
        column("order_id", BigInt, false),
        column("note", String, true),
        column("lines", Map(element(String), element(line)), false),
        column("at", Timestamp { precision: 9, is_utc: true }, true),
        column("state", String, false),
        column("weights", Array(element(Float)), false),
        column("extra", any, true),
        column("free", Unsupported("a free-form JSON value".to_owned()), true),
        column("parent", Unsupported("a recursive message".to_owned()), true),
        column("total", Decimal { precision: 10, scale: 2 }, true),
        column("rank", Int, true),
        column("card", String, true),
        column("cash", Boolean, true),
    ];
    assert_eq!(parse(PROTO3).columns().expect("columns"), expected);
    let day = proto3("import 'google/type/date.proto'; message A { google.type.Date d = 1; }");
    assert_eq!(parse(&day).columns().expect("columns"), [column("d", Date, true)]);
}
