//! Tests through the `Schema` trait, and the schemas that they share.

mod compatibility;
mod dialects;
mod hostile;
mod record;
mod text;

use std::sync::Arc;

use crate::schema::{JsonStyle, Reference, Schema, SchemaError};

/// Most of proto2, untidily.
const PROTO2: &str = r#"syntax = 'proto2'; package a.b; // A comment.
import "google/protobuf/descriptor.proto";
option java_package = "x" 'y'; option (unknown).deep = -1.50;
enum Top { option allow_alias = true; B = 2; A = 1 [deprecated = true]; C = 1; reserved 7 to max; }
service S { option deprecated = true; rpc Get (M) returns (stream M); rpc Put (stream M) returns (M)
  { option idempotency_level = IDEMPOTENT; } }
extend google.protobuf.FieldOptions { optional Rule rule = 5000; }
message M {
  enum E { X = 0; }
  oneof choice { string text = 9; M.Inner inner = 8; }
  message Inner {}
  required int32 id = 2 [default = 0x10, (rule).tags = "a", json_name = "ID", (rule).max = 1e3];
  /* A block. */ optional bytes raw = 1 [default = "\001\xff\"é"];
  optional string name = 3 [default = "it's\n"];
  repeated group Part = 4 { optional Top top = 1 [default = B]; }
  map<int32, Inner> by_id = 5;
  repeated sint32 deltas = 6 [packed = true];
  reserved "old"; reserved 20 to 22, 10;
  extensions 100 to 199, 50; extensions 200 [verification = UNVERIFIED];
  extend M { optional double ratio = 100 [default = -inf]; }
}
message Rule { repeated string tags = 1; optional double max = 2; }"#;

const PROTO3: &str = r#"syntax = "proto3"; package shop;
import "google/protobuf/timestamp.proto"; import "google/protobuf/any.proto";
import "google/protobuf/struct.proto"; import "google/protobuf/wrappers.proto";
import "confluent/type/decimal.proto";
message Order {
  int64 order_id = 1;
  optional string note = 2 [(confluent.field_meta) = { doc: "Free text", tags: "PII" }];
  map<string, Line> lines = 3;
  oneof paid { string card = 4; bool cash = 5; }
  google.protobuf.Timestamp at = 6;
  State state = 7;
  repeated float weights = 8;
  google.protobuf.Any extra = 9;
  google.protobuf.Value free = 10;
  Order parent = 11;
  confluent.type.Decimal total = 12 [(confluent.field_meta) = {
    params: [{ key: "precision", value: "10" }, { key: "scale", value: "2" }] }];
  google.protobuf.Int32Value rank = 13;
  message Line { uint32 count = 1; bytes sku = 2; }
  enum State { NEW = 0; DONE = 1; LOST = -1; }
}
message Refund { message Line {} message Reason { string why = 1; } }"#;

fn try_parse(text: &str, references: &[(&str, &str)]) -> Result<Arc<dyn Schema>, SchemaError> {
    let references = references.iter().map(|&(name, text)| Reference { name, text });
    super::parse(text, &Vec::from_iter(references))
}

fn parse(text: &str) -> Arc<dyn Schema> {
    try_parse(text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn proto3(definitions: &str) -> String {
    format!("syntax = \"proto3\"; {definitions}")
}

fn serialized(schema: &dyn Schema) -> String {
    schema.formatted("serialized").expect("a known format")
}

/// The JSON and the bytes of a first message convert to each other, also through the other style.
fn assert_copies(schema: &dyn Schema, plain: &str, hex: &str) {
    let digits = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect(hex);
    let bytes = Vec::from_iter([0].into_iter().chain((0..hex.len()).step_by(2).map(digits)));
    assert_eq!(schema.decode(&bytes, JsonStyle::Plain).expect(plain), plain, "{schema:?}");
    for json in [plain, &schema.decode(&bytes, JsonStyle::Standard).expect(plain)] {
        let mut out = Vec::new();
        schema.encode(json, None, &mut out).expect(json);
        assert_eq!(out, bytes, "{json} {schema:?}");
    }
}
