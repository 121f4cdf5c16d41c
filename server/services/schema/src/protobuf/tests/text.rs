//! Parsing, the printed texts, and serialized descriptors.

use base64::prelude::{BASE64_STANDARD, Engine};
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;

use super::{PROTO2, PROTO3, parse, proto3, serialized, try_parse};
use crate::protobuf::builtin;
use crate::schema::SchemaError;

const CANONICAL: &str = r#"syntax = "proto2";
package a.b;

import "google/protobuf/descriptor.proto";

option java_package = "xy";
option (unknown).deep = -1.50;

message M {
  reserved "old";
  reserved 20 to 22, 10;

  required int32 id = 2 [
    (rule).tags = "a",
    (rule).max = 1e3,
    default = 0x10,
    json_name = "ID"
  ];
  optional bytes raw = 1 [default = "\001\377\"\303\251"];
  optional string name = 3 [default = "it\'s\n"];
  map<int32, Inner> by_id = 5;
  repeated sint32 deltas = 6 [packed = true];

  oneof choice {
    string text = 9;
    M.Inner inner = 8;
  }

  repeated group Part = 4 {
    optional Top top = 1 [default = B];
  }

  extensions 100 to 199, 50;
  extensions 200 [verification = UNVERIFIED];

  extend M {
    optional double ratio = 100 [default = -inf];
  }

  message Inner {}
  enum E {
    X = 0;
  }
}
message Rule {
  repeated string tags = 1;
  optional double max = 2;
}
enum Top {
  reserved 7 to max;
  option allow_alias = true;
  B = 2;
  A = 1 [deprecated = true];
  C = 1;
}

extend google.protobuf.FieldOptions {
  optional Rule rule = 5000;
}

service S {
  option deprecated = true;

  rpc Get (M) returns (stream M);
  rpc Put (stream M) returns (M) {
    option idempotency_level = IDEMPOTENT;
  };
}
"#;

#[test]
fn the_canonical_text_has_confluents_layout() {
    assert_eq!(parse(PROTO2).canonical(), CANONICAL);
    assert_eq!(parse(&format!("\u{feff}{PROTO2}")).formatted("default").unwrap(), CANONICAL);
    assert_eq!(parse("message A {}").canonical(), "\nmessage A {}\n");
    let reserved = "\nenum E {\n  reserved \"_a\", \"x\";\n  A = 1;\n}\n";
    assert_eq!(parse(reserved).canonical(), reserved);
}

#[test]
fn the_normalized_text_is_sorted_and_qualified() {
    let normalized = parse(PROTO2).normalized();
    for part in [
        "package a.b;\n\nimport",
        "  reserved 10;\n  reserved 20 to 22;\n  reserved \"old\";\n\n  optional bytes raw = 1",
        "(a.b.rule) = {\n      max: 1000,\n      tags: \"a\"\n    },\n    default = 16,\n",
        "map<int32, .a.b.M.Inner> by_id = 5;",
        "    .a.b.M.Inner inner = 8;\n    string text = 9;\n",
        "  extensions 50;\n  extensions 100 to 199;\n",
        "  A = 1 [deprecated = true];\n  C = 1;\n  B = 2;\n",
        "extend .google.protobuf.FieldOptions {\n  optional .a.b.Rule rule = 5000;",
        "rpc Get (.a.b.M) returns (stream .a.b.M);",
    ] {
        assert!(normalized.contains(part), "{part}\n{normalized}");
    }
    assert!(normalized.starts_with("package"), "{normalized}");
}

#[test]
fn extensions_and_custom_options_can_be_left_out() {
    let text = parse(PROTO2).formatted("ignore_extensions").expect("a known format");
    assert!(!text.contains("exten") && !text.contains("(rule)") && !text.contains("unknown"));
    assert!(text.contains("json_name = \"ID\""), "{text}");
    assert!(parse(PROTO3).formatted("ignore_extensions").unwrap().contains("field_meta"));
    assert_eq!(parse(PROTO3).formatted("resolved"), None);
}

#[test]
fn each_text_parses_to_the_same_schema() {
    for schema in [PROTO2, PROTO3].map(parse) {
        let again = parse(&schema.canonical());
        assert_eq!((again.canonical(), again.identity()), (schema.canonical(), schema.identity()));
        assert_eq!(parse(&schema.normalized()).canonical(), schema.normalized());
        assert_eq!(parse(&schema.normalized()).normalized(), schema.normalized());
    }
    assert_eq!(parse(&serialized(&*parse(PROTO3))).identity(), parse(PROTO3).identity());
    let plain = parse(&parse(PROTO2).formatted("ignore_extensions").unwrap());
    assert_eq!(parse(&serialized(&*plain)).identity(), plain.identity());
    let unsorted = parse(&proto3("option go_package = 'a'; option java_package = 'b';"));
    assert_eq!(parse(&serialized(&*unsorted)).identity(), unsorted.identity());
}

#[test]
fn identity_ignores_spelling_and_normalization_also_order() {
    let entry = "message MEntry { option map_entry = true; string key = 1; bool value = 2; }";
    let map = "map<string, bool> m = 1; message I {}";
    let last = format!("repeated MEntry m = 1; message I {{}} {entry}");
    let first = format!("repeated MEntry m = 1; {entry} message I {{}}");
    let tags = "bool a = 1 [(confluent.field_meta).tags = 'x'];";
    for (one, other, is_identical, is_normalized_alike) in [
        ("A a = 1; // why\n", ".p.A  a=1;", true, true),
        ("bool a_b = 1;", "bool a_b = 1 [json_name = 'aB'];", true, false),
        ("reserved 1, 2;", "reserved 1; reserved 2;", true, true),
        (tags, "bool a = 1 [(confluent.field_meta) = { tags: ['x'] }];", true, true),
        (map, &last, true, true),
        // The index of `I` differs.
        (map, &first, false, true),
        ("bool a = 1; bool b = 2;", "bool b = 2; bool a = 1;", false, true),
        ("option (x) = 1; option (y) = 2;", "option (y) = 2; option (x) = 1;", true, true),
        ("message B {} message C {}", "message C {} message B {}", false, false),
        ("bool a = 1;", "optional bool a = 1;", false, false),
        ("bool a = 1;", tags, false, false),
    ] {
        let [a, b] =
            [one, other].map(|body| parse(&proto3(&format!("package p; message A {{ {body} }}"))));
        assert_eq!(a.identity() == b.identity(), is_identical, "{one} / {other}");
        assert_eq!(a.normalized() == b.normalized(), is_normalized_alike, "{one} / {other}");
    }
}

/// The `serialized_pb` that protoc has generated for Python from `FROM_PYTHON`.
const PYTHON: &str = "\
    CgdhLnByb3RvEgFwGhRjb25mbHVlbnQvbWV0YS5wcm90byKTAQoBQRItCgRuZXh0GAEgASgLMgQucC5BQhSCRBESCgoF\
    c2NhbGUSATIaA1BJSUgAiAEBEiEKB2J5X25hbWUYAiADKAsyEC5wLkEuQnlOYW1lRW50cnkaMwoLQnlOYW1lRW50cnkS\
    CwoDa2V5GAEgASgJEhMKBXZhbHVlGAIgASgLMgQucC5COgI4AUIHCgVfbmV4dCJKCgFCEhYKAW0YASADKAsyCy5wLkIu\
    TUVudHJ5GigKBk1FbnRyeRILCgNrZXkYASABKAUSDQoFdmFsdWUYAiABKAg6AjgBGgMKAUNCBEgBUAFiBnByb3RvMw==";

const FROM_PYTHON: &str = r#"syntax = "proto3";
package p;

import "confluent/meta.proto";

option java_multiple_files = true;
option optimize_for = SPEED;

message A {
  optional .p.A next = 1 [(confluent.field_meta) = {
    params: [
      {
        value: "2",
        key: "scale"
      }
    ],
    tags: [
      "PII"
    ]
  }];
  map<string, .p.B> by_name = 2;
}
message B {
  repeated .p.B.MEntry m = 1;

  message MEntry {
    option map_entry = true;
  
    int32 key = 1;
    bool value = 2;
  }
  message C {}
}
"#;

#[test]
fn a_descriptor_becomes_text_with_the_same_message_indexes() {
    let schema = parse(PYTHON);
    assert_eq!(schema.canonical(), FROM_PYTHON);
    let mut out = Vec::new();
    schema.encode("{}", Some("C"), &mut out).expect("a record");
    assert_eq!(out, [4, 2, 2]);
    let user = proto3("import 'a.proto'; message U { p.B.C c = 1; }");
    assert!(try_parse(&user, &[("a.proto", PYTHON)]).is_ok());
}

#[test]
fn a_serialized_descriptor_has_full_names_and_only_imports_that_exist() {
    let text = proto3(
        "package p; import 'lost.proto'; import 'e.proto'; import public 'google/type/date.proto';
         import 'e.proto'; message A { map<string, E> m = 1; message I {} E e = 2 [(lost) = 1]; }",
    );
    let schema = try_parse(&text, &[("e.proto", &proto3("package p; enum E { Z = 0; }"))]).unwrap();
    let bytes = BASE64_STANDARD.decode(serialized(&*schema)).expect("base64");
    let file = FileDescriptorProto::decode(&bytes[..]).expect("a descriptor");
    assert_eq!(file.dependency, ["e.proto", "google/type/date.proto"]);
    assert_eq!((file.name(), &file.public_dependency[..]), ("default", &[1][..]));
    let message = &file.message_type[0];
    assert_eq!(Vec::from_iter(message.nested_type.iter().map(|one| one.name())), ["I", "MEntry"]);
    let types = message.field.iter().map(|one| (one.r#type().as_str_name(), one.type_name()));
    assert_eq!(Vec::from_iter(types), [("TYPE_MESSAGE", ".p.A.MEntry"), ("TYPE_ENUM", ".p.E")]);
}

const RULES: &str = "syntax = 'proto2'; package r; import 'google/protobuf/descriptor.proto';
    message Rule {
      enum Level { LOW = 0; HIGH = 1; }
      optional float ratio = 1; optional sint64 least = 2; repeated string tags = 3;
      optional Level level = 4; map<string, fixed32> limits = 5; optional bytes salt = 6;
      optional group Part = 7 { optional double most = 1; }
      extensions 100;
    }
    extend Rule { optional uint64 added = 100; }
    extend google.protobuf.FieldOptions {
      optional bool personal = 5001; optional Rule rule = 5002;
    }
    extend google.protobuf.FeatureSet { optional Rule feature = 9995; }";

#[test]
fn a_descriptor_keeps_its_custom_options() {
    let with_rules = |text: &str| try_parse(text, &[("r.proto", RULES)]).expect(text);
    let file = |options: &str| {
        format!("edition = '2023'; import 'r.proto'; message A {{ bool a = 1 [{options}]; }}")
    };
    for (options, stored) in [
        ("(r.personal) = true", "[(r.personal) = true]"),
        ("(r.rule).least = -0x10, (r.rule).level = HIGH", "least: -16,\n    level: HIGH"),
        ("(r.rule) = { ratio: 0.1, tags: ['a', 'b'], salt: '\\377' }", "ratio: 0.1,"),
        (
            "(r.rule).limits = [{ key: 'b', value: 1 }, { key: 'a', value: 2 }]",
            "[\n      {\n        key: \"a\"",
        ),
        ("(r.rule) = { part { most: -inf } [r.added]: 7 }", "[r.added]: 7"),
        ("features.(r.feature) = { least: 1 }", "features.(r.feature) = {"),
    ] {
        let text = with_rules(&file(options));
        let descriptor = with_rules(&serialized(&*text));
        assert!(descriptor.canonical().contains(stored), "{}", descriptor.canonical());
        assert_eq!(with_rules(&descriptor.canonical()).identity(), text.identity());
        assert_eq!(descriptor.validate_new(), Ok(()));
    }
    let unreferenced = parse(UNREFERENCED).validate_new().expect_err("a lost option").to_string();
    assert!(unreferenced.contains("number 5001") && unreferenced.contains("\"r.proto\""));
    assert!(with_rules(UNREFERENCED).canonical().contains("[(r.personal) = true]"));
}

/// A descriptor that imports `r.proto`, and sets `(r.personal)` on a field.
const UNREFERENCED: &str = "GgdyLnByb3RvIhQKAUESDwoBYRgBIAEoCEIEyLgCAQ==";

#[test]
fn texts_that_karapace_stored_match() {
    let position = "syntax = \"proto3\";\npackage ferry;\n\n// In degrees.\nmessage Position {\n  \
        double lat = 1;\n  double lon = 2;\n}\n";
    let vessel = "syntax = \"proto3\";\npackage ferry;\n\nimport \"ferry/position.proto\";\n\n\
        message Vessel {\n  string name = 1;\n  Position at = 2;\n}\n";
    let sailing = "syntax = \"proto3\";\npackage ferry;\n\nimport \"ferry/vessel.proto\";\nimport \
        \"google/protobuf/timestamp.proto\";\n\nmessage Sailing {\n  Vessel vessel = 1;\n  \
        google.protobuf.Timestamp left = 2;\n  map<string, int32> cargo = 3;\n\n  \
        oneof delay {\n    int32 minutes = 4;\n    bool cancelled = 5;\n  }\n}\n";
    let references = [("ferry/position.proto", position), ("ferry/vessel.proto", vessel)];
    for text in [position, vessel, sailing] {
        let schema = try_parse(text, &references).expect(text);
        assert_eq!(schema.canonical(), text.replace("// In degrees.\n", ""));
        let descriptor = try_parse(&serialized(&*schema), &references).expect(text);
        assert_eq!(descriptor.identity(), schema.identity());
    }
}

#[test]
fn imports_come_from_references_and_from_built_in_files() {
    let all = String::from_iter(builtin::paths().map(|path| format!("import '{path}';")));
    parse(&proto3(&format!(
        "{all} message A {{ google.type.Money m = 1; confluent.Meta c = 2; }}"
    )));
    let own = proto3("package google.type; message Era {}");
    let user = proto3("import 'google/type/date.proto'; message A { google.type.Era e = 1; }");
    assert!(try_parse(&user, &[("google/type/date.proto", &own)]).is_ok());
    let chain = [
        ("c", "message C {}"),
        ("b", "import public 'c';"),
        ("a", "import public 'b'; import public 'c';"),
        ("z", "import public 'a';"),
    ];
    assert!(try_parse("import 'z'; message A { optional C c = 1; }", &chain).is_ok());
    for (text, name) in
        [("import public 'c';", Some("C")), ("enum E { X = 1; }", Some("E")), ("", None)]
    {
        assert_eq!(try_parse(text, &chain).expect(text).record_name().as_deref(), name);
    }
}

#[test]
fn invalid_schemas_say_what_is_wrong_and_where() {
    let references = [("bad", "\nmessage {"), ("x", "import 'y';"), ("y", "import 'x';")];
    let entry = "message E { option map_entry = true; optional float key = 1; }";
    let twice = "message A { extensions 1; } extend A { optional A a = 1; optional bool b = 1; }";
    for (text, why) in [
        ("message A {\n  optional bool a = ;\n}", "<schema>:2:21: expected an integer"),
        ("message A {\n optional B b = 1; }", "<schema>:2: name 'B' is not defined"),
        ("import 'b.proto'; message A { optional B b = 1; }", "a reference named \"b.proto\""),
        ("import 'Cargo.toml'; message A { optional B b = 1; }", "named \"Cargo.toml\""),
        ("import 'bad';", "bad:2:9: expected an identifier"),
        ("import 'x';", "x imports itself"),
        ("// New.\nedition = \"2099\";", "2:11: the edition 2099 is not supported"),
        ("YghlZGl0aW9ucw==", "the edition with the number 0 is not supported"),
        ("edition = '2023'; message A { optional A a = 1; }", "use the option features.field_"),
        ("edition = '2023'; option features.field_presence = NO;", "unknown feature or value"),
        ("edition = '2023'; local message A {}", "but found 'local'"),
        ("option a = 'x;\noption b = 'y';", "1:12: the string has no end"),
        ("invalid", "neither .proto text nor a FileDescriptorProto"),
        ("IgUKA2EgYg==", "invalid name \"a b\""),
        ("IgcKAUESAkgB", "a oneof that does not exist"),
        ("message A { \u{1b} }", "1:13: unexpected character '\\u{1b}'"),
        ("message A {", "<schema>: expected"),
        ("/* message", "the comment has no end"),
        ("option (a) = { b: };", "expected a value, but found '}'"),
        ("message A { optional A a = 1; optional A b = 1; }", "field number '1' is already used"),
        ("message A { reserved 'a'; optional A a = 1; }", "A uses the reserved name 'a'"),
        ("message A { reserved 1 to 5, 5; }", "two ranges of A contain 5"),
        ("enum E { X = 1; } message A { optional E e = 1 [default = Y]; }", "no value of .E"),
        (entry, "the map entry E needs a key"),
        (twice, "two extensions of A have number 1"),
        ("package google.protobuf; message FieldOptions {}", "differs from Protobuf's own"),
    ] {
        let error =
            try_parse(text, &references).and_then(|one| one.validate_new()).expect_err(text);
        assert!(matches!(&error, SchemaError::Invalid(said) if said.contains(why)), "{error:?}");
    }
}
