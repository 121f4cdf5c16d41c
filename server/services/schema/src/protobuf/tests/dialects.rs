//! Editions, and the files that Confluent's registry takes though protoc does not.

use super::{assert_copies, parse, proto3, serialized, try_parse};
use crate::schema::{JsonStyle, Schema};

/// Each text that is served is the same schema, and the first message can get another field.
fn assert_served_and_evolved(schema: &dyn Schema) {
    for text in [schema.canonical(), serialized(schema)] {
        assert_eq!(parse(&text).identity(), schema.identity());
    }
    assert_eq!(parse(&schema.normalized()).normalized(), schema.normalized());
    let next = parse(&schema.canonical().replacen('{', "{ repeated bool added = 99;", 1));
    assert_eq!(next.check_reads(schema), Ok(Vec::new()));
}

#[test]
fn what_javas_library_takes_is_a_valid_schema() {
    for (text, json, hex) in [
        (
            "message A { bool deleted = 1; bool __deleted = 2; }",
            r#"{"deleted":false,"__deleted":true}"#,
            "1001",
        ),
        ("message A { optional bool _id = 1; optional bool id = 2; }", r#"{"_id":false}"#, "0800"),
        ("message A { int32 a_b = 1; int32 aB = 2; }", r#"{"a_b":1,"aB":2}"#, "08011002"),
        ("message A { int32 _a = 1; int32 A = 2; }", r#"{"_a":1,"A":2}"#, "08011002"),
        ("package my-db.shop; message A { my-db.shop.A a = 1; }", r#"{"a":{}}"#, "0a00"),
        ("package 1e-db.2024; message A { A a = 1; }", r#"{"a":{}}"#, "0a00"),
        (
            "message A { F f = 1; enum E { X = 0; } enum F { f = 0; X = 1; } }",
            r#"{"f":"X"}"#,
            "0801",
        ),
        ("message A { E e = 1; enum E { X = 1; Y = 0; } }", r#"{"e":"Y"}"#, "0800"),
        ("message A { E e = 1; enum E { X = 0; Y = 1; Z = 1; } }", r#"{"e":"X"}"#, ""),
        ("message A { oneof a { bool a = 1; } oneof b {} }", r#"{"a":false}"#, "0800"),
        ("message A { int32 a = 1 [default = 5]; }", r#"{"a":0}"#, "0800"),
        ("message A { reserved 2, 'a b'; } option go_package = 'a\nb\\.';", "{}", ""),
    ] {
        let schema = parse(&proto3(text));
        assert_eq!(schema.validate_new(), Ok(()), "{text}");
        assert_served_and_evolved(&*schema);
        assert_copies(&*schema, json, hex);
    }
    let legacy = parse("message A { optional int32 userId = 1; optional int64 user_id = 2; }");
    assert_copies(&*legacy, r#"{"userId":1,"user_id":2}"#, "08011002");
    let options = "\noption (my-db.a) = [\n  x-1,\n  -2\n];\n";
    assert_eq!(parse(options).canonical(), options);
}

#[test]
fn what_no_compiler_takes_may_still_be_stored() {
    for (fields, why, record) in [
        ("bool a-b = 1;", "the name 'a-b'", Some((r#"{"a-b":true}"#, "0801"))),
        ("reserved 1; bool a = 1;", "reserved", Some((r#"{"a":true}"#, "0801"))),
        ("extensions 1; bool a = 1;", "extension", Some((r#"{"a":true}"#, "0801"))),
        ("bool a = 1 [default = 7];", "default", Some((r#"{"a":true}"#, "0801"))),
        ("p.A a = 1; message p {}", "p.A", Some((r#"{"a":{}}"#, "0a00"))),
        ("map<A, A> m = 1;", "needs a key", Some((r#"{"m":[{"key":{"m":[]}}]}"#, "0a020a00"))),
        ("bool a = 1; bool b = 1;", "already used", None),
        ("bool a = 1; bool a = 2;", "defined twice", None),
        ("B B = 1; message B {}", "defined twice", None),
        ("bool a = 19000;", "19000", None),
        ("enum E {}", "at least one value", None),
        ("enum E { X = 0; X = 1; }", "'p.A.X' is defined twice", None),
    ] {
        let schema = parse(&proto3(&format!("package p; message A {{ {fields} }}")));
        let fault = schema.validate_new().expect_err(fields).to_string();
        assert!(fault.contains(why), "{fault}");
        assert_served_and_evolved(&*schema);
        match record {
            Some((json, hex)) => assert_copies(&*schema, json, hex),
            None => assert!(schema.decode(&[0], JsonStyle::Plain).is_err(), "{fields}"),
        }
    }
    let imports = [("b", "import 'c';"), ("c", "message C {}")];
    let indirect = try_parse("import 'b'; message A { optional C c = 1; }", &imports).unwrap();
    assert!(indirect.validate_new().is_err());
    assert_copies(&*indirect, r#"{"c":{}}"#, "0a00");
}

#[test]
fn features_decide_the_encoding() {
    let (implicit, delimited) = ("field_presence: IMPLICIT", "message_encoding: DELIMITED");
    for (features, fields, json, hex) in [
        ("", "int32 a = 1; int32 b = 2 [default = 1]; reserved c;", r#"{"a":0}"#, "0800"),
        (implicit, "int32 a = 1; A b = 2;", r#"{"a":0}"#, ""),
        (implicit, "int32 a = 1 [features.field_presence = EXPLICIT];", r#"{"a":0}"#, "0800"),
        ("utf8_validation: NONE", "repeated int32 a = 1;", r#"{"a":[1]}"#, "0a0101"),
        ("repeated_field_encoding: EXPANDED", "repeated int32 a = 1;", r#"{"a":[1]}"#, "0801"),
        (delimited, "A a = 1; E e = 2; local enum E { X = 0; }", r#"{"a":{"e":"X"}}"#, "0b10000c"),
        (
            delimited,
            "map<bool, B> m = 1; export message B {}",
            r#"{"m":{"true":{}}}"#,
            "0a0408011200",
        ),
    ] {
        let option = format!("option features = {{ {features} }};");
        let schema = parse(&format!("edition = '2024'; {option} message A {{ {fields} }}"));
        assert_copies(&*schema, json, hex);
        let normalized = parse(&schema.normalized());
        assert_served_and_evolved(&*normalized);
        assert_copies(&*parse(&serialized(&*schema)), json, hex);
    }
}

#[test]
fn a_move_to_an_edition_is_judged_by_the_encoding() {
    let required = "bool a = 1 [features.field_presence = LEGACY_REQUIRED];";
    let delimited = "message G {} G g = 1 [features.message_encoding = DELIMITED];";
    for (syntax, old, new, expected) in [
        ("proto3", "bool a = 1;", "bool a = 1;", None),
        ("proto2", "required bool a = 1;", required, None),
        ("proto2", "optional group G = 1 {}", delimited, None),
        ("proto2", "", required, Some("REQUIRED_FIELD_ADDED")),
        ("proto2", "repeated bool a = 1;", "bool a = 1;", Some("FIELD_NUMERIC_LABEL_CHANGED")),
        ("proto3", "message G {} G g = 1;", delimited, Some("FIELD_KIND_CHANGED")),
    ] {
        let writer = parse(&format!("syntax = '{syntax}'; message A {{ {old} }}"));
        let reader = parse(&format!("edition = '2023'; message A {{ {new} }}"));
        let found = reader.check_reads(&*writer).expect(new);
        assert_eq!(found.first().map(|one| one.kind), expected, "{old} / {new}");
    }
}
