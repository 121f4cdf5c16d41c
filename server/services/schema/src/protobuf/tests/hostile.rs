//! Schemas and records that are built to exhaust the stack, memory or time, and mutated ones.

use base64::prelude::{BASE64_STANDARD, Engine};
use prost::encoding::{WireType, encode_key, encode_varint};

use super::record::ORDER;
use super::{PROTO2, PROTO3, parse, proto3, serialized, try_parse};
use crate::protobuf::limits::{NESTING, RECORD_NESTING};
use crate::protobuf::token::Tokens;
use crate::schema::{JsonStyle, SchemaError};

fn assert_limit<T>(result: Result<T, SchemaError>, what: &str) {
    let error = result.err();
    assert!(
        matches!(&error, Some(SchemaError::Limit(why)) if why.contains(what)),
        "{what}: {error:?}"
    );
}

fn numbered(count: usize, one: impl Fn(usize) -> String) -> String {
    (1..=count).map(one).collect()
}

/// A length-delimited field.
fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut out);
    encode_varint(content.len() as u64, &mut out);
    [&out, content].concat()
}

#[test]
fn hostile_schemas_meet_a_limit() {
    let ranges = numbered(1000, |n| format!("{n}, ")) + "2000";
    let deep = (0..60).fold(Vec::new(), |inner, _| field(3, &inner));
    let long = "x".repeat(2000);
    for (text, what) in [
        (format!("option (a) = {}{};", "{a".repeat(9000), "}".repeat(9000)), "levels in an option"),
        (format!("option (a){} = 1;", ".a".repeat(400)), "levels in an option"),
        (format!("message A {{ reserved {}1; }}", "1,".repeat(200_000)), "names, numbers and"),
        (format!("message A {{ reserved {ranges}; }}"), "reserved and extension ranges"),
        (format!("message A {{ extensions {ranges} [a = '{long}']; }}"), "options of extension"),
        (format!("extend a{} {{}}", " . a".repeat(1000)), "bytes in a name"),
        (format!("package a{};", ".a".repeat(40)), "parts in a package"),
        (format!("package {0}; message {0} {{}}", &long[..300]), "bytes in a full name"),
        (BASE64_STANDARD.encode(field(4, &deep)), "levels of messages"),
        (BASE64_STANDARD.encode(field(4, &[]).repeat(300_000)), "bytes of memory"),
    ] {
        assert_limit(try_parse(&text, &[]), what);
    }
    let nested =
        |levels| "message A {".repeat(levels) + "map<bool, A> m = 1;" + &"}".repeat(levels);
    assert_eq!(parse(&serialized(&*parse(&nested(NESTING)))).record_name().as_deref(), Some("A"));
    assert!(try_parse(&nested(10_000), &[]).is_err());
}

#[test]
fn long_tokens_take_no_stack() {
    let long = "é€😀a\\n".repeat(20_000) + &"é€".repeat(20_000);
    let text = format!("/* {long} */ // {long}\n option a = '{long}';{}", " \n".repeat(10_000));
    assert_eq!(parse(&text).canonical(), format!("\noption a = \"{long}\";\n"));
}

#[test]
fn a_long_chain_of_imports_links() {
    let chain = |import: &str| {
        let file = |n| format!("{import} '{}'; message M{n} {{ optional M{0} m = 1; }}", n + 1);
        let mut files = Vec::from_iter((1..1000).map(|n: usize| (n.to_string(), file(n))));
        files.push(("1000".to_owned(), "message M1000 {}".to_owned()));
        try_parse(&file(0), &Vec::from_iter(files.iter().map(|(name, text)| (&**name, &**text))))
    };
    let schema = chain("import").expect("a schema");
    assert_eq!(schema.check_reads(&*schema), Ok(Vec::new()));
    assert_limit(schema.columns(), "levels of columns");
    assert_limit(chain("import public"), "definitions");
    let doubling = numbered(40, |n| format!("message M{n} {{ M{0} a = 1; M{0} b = 2; }}", n + 1));
    assert_limit(parse(&proto3(&(doubling + "message M41 {}"))).columns(), "columns");
}

#[test]
fn hostile_records_meet_a_limit() {
    let schema = parse(PROTO3);
    let decode = |bytes: Vec<u8>| schema.decode(&[&[0], &bytes[..]].concat(), JsonStyle::Standard);
    let parents = |levels| (1..levels).fold(Vec::new(), |inner, _| field(11, &inner));
    let any = |inner: Vec<u8>, _| [field(1, b"/google.protobuf.Any"), field(2, &inner)].concat();
    assert!(decode(parents(RECORD_NESTING)).is_ok());
    assert_limit(decode(parents(RECORD_NESTING + 1)), "levels of messages");
    assert_limit(decode(field(9, &(0..500).fold(Vec::new(), any))), "levels of messages");
    assert_limit(decode([0xa3, 0x01].repeat(10_000)), "levels of messages");
    assert_limit(decode(field(3, &[]).repeat(200_000)), "bytes of memory");
    assert_limit(decode(field(8, &vec![0; 9 << 20])), "bytes of memory");
    let json = |levels| r#"{"parent":"#.repeat(levels) + "{}" + &"}".repeat(levels);
    let list = format!(r#"{{"free":[{}1]}}"#, "1,".repeat(200_000));
    for (json, what) in [(json(110), "levels of"), (json(9000), "127 levels"), (list, "memory")] {
        assert_limit(schema.encode(&json, None, &mut Vec::new()), what);
    }
    let wide = numbered(100, |n| format!("bool {}{n} = {n};", "a".repeat(400)));
    let wide = parse(&proto3(&format!("message A {{ repeated A a = 999; {wide} }}")));
    let empty = [vec![0], field(999, &[]).repeat(1000)].concat();
    assert_limit(wide.decode(&empty, JsonStyle::Plain), "bytes of JSON");
}

/// Xorshift.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % bound as u64) as usize
    }

    /// Removes, replaces or copies a few parts.
    fn mutate<T: Clone>(&mut self, parts: &[T]) -> Vec<T> {
        let mut out = parts.to_vec();
        for _ in 0..=self.below(2) {
            let (at, from) = (self.below(out.len()), self.below(parts.len()));
            let (removed, added) = [(1, 0), (1, 1), (1, 1), (0, 1)][self.below(4)];
            out.splice(at..at + removed, parts[from..from + added].iter().cloned());
        }
        out
    }
}

#[test]
fn a_mutated_schema_is_refused_or_survives_every_round_trip() {
    let (mut random, mut accepted) = (Random(56), 0);
    for original in [PROTO2, PROTO3] {
        let tokens = Vec::from_iter(Tokens::new(original).map(|(_, place)| &original[place]));
        let original = parse(original);
        let bytes = BASE64_STANDARD.decode(serialized(&*original)).expect("base64");
        for _ in 0..150 {
            let text = random.mutate(&tokens).join(" ");
            for text in [text, BASE64_STANDARD.encode(random.mutate(&bytes))] {
                let Ok(schema) = try_parse(&text, &[]) else { continue };
                accepted += 1;
                assert_eq!(parse(&schema.canonical()).canonical(), schema.canonical(), "{text}");
                assert_eq!(parse(&schema.normalized()).normalized(), schema.normalized(), "{text}");
                assert_eq!(parse(&serialized(&*schema)).check_reads(&*schema), Ok(Vec::new()));
                assert!(schema.check_reads(&*original).is_ok());
            }
        }
    }
    assert!(accepted > 10, "{accepted}");
}

#[test]
fn a_mutated_record_is_refused_or_can_be_written_again() {
    let (schema, mut random, mut accepted) = (parse(PROTO3), Random(56), 0);
    let mut bytes = Vec::new();
    // Without a map, which is written in any order.
    let (start, end) = (ORDER.find("\"lines").unwrap(), ORDER.find("\"cash").unwrap());
    let json = [&ORDER[..start], &ORDER[end..]].concat().replace(r#","b":"x","c":{}"#, "");
    schema.encode(&json, None, &mut bytes).expect("a record");
    for _ in 0..2000 {
        let mutated = random.mutate(&bytes);
        let Ok(json) = schema.decode(&mutated, JsonStyle::Standard) else { continue };
        accepted += 1;
        if mutated[0] == 0 {
            assert_eq!(schema.encode(&json, None, &mut Vec::new()), Ok(()), "{json}");
        }
    }
    assert!(accepted > 100, "{accepted}");
}
