//! What the targets of all schema formats do with an input.
//!
//! Lines of `NEXT` separate up to five parts: a schema, an earlier schema, a record as JSON, a
//! payload, and a schema that the first two may refer to as `other`.

use corelog_schema::json::Json;
use corelog_schema::limits::INCOMPATIBILITIES;
use corelog_schema::{Format, JsonStyle, Reference, Schema, SchemaError, parse};

const SEPARATOR: &[u8] = b"\nNEXT\n";

/// Panics if the input makes the format break a promise of [`Schema`].
pub fn exercise(format: Format, mut input: &[u8]) {
    let [text, earlier, record, payload, other] = std::array::from_fn(|_| {
        let end = input.windows(SEPARATOR.len()).position(|window| window == SEPARATOR);
        let (part, rest) = input.split_at(end.unwrap_or(input.len()));
        input = rest.get(SEPARATOR.len()..).unwrap_or_default();
        part
    });
    let [text, earlier, record, other] =
        [text, earlier, record, other].map(String::from_utf8_lossy);
    let reference = [Reference { name: "other", text: &other }];
    let references = if other.is_empty() { &[][..] } else { &reference[..] };
    let Ok(schema) = parse(format, &text, references) else { return };

    // The registry stores these texts, and parses them after a restart.
    if schema.validate_new().is_ok() {
        for stored in [schema.canonical(), schema.normalized()] {
            if let Err(SchemaError::Invalid(why)) = parse(format, &stored, references) {
                panic!("{stored} does not parse: {why}");
            }
        }
    }
    _ = (schema.identity(), schema.record_name(), schema.columns());
    _ = ["resolved", "serialized"].map(|name| schema.formatted(name));

    if let Ok(earlier) = parse(format, &earlier, references) {
        let verdicts = [schema.check_reads(&*earlier), earlier.check_reads(&*schema)];
        assert!(verdicts.iter().flatten().all(|found| found.len() <= INCOMPATIBILITIES));
    }

    decode(&*schema, payload);
    let mut encoded = Vec::new();
    if schema.encode(&record, None, &mut encoded).is_ok() {
        decode(&*schema, &encoded);
    }
}

fn decode(schema: &dyn Schema, payload: &[u8]) {
    /// The tree of a longer text would exceed the fuzzer's memory.
    const PARSED_BYTES: usize = 1 << 20;
    for style in [JsonStyle::Standard, JsonStyle::Plain] {
        let Ok(text) = schema.decode(payload, style) else { continue };
        assert!(!text.contains('\n'), "{text} has several lines");
        if text.len() <= PARSED_BYTES {
            assert!(!matches!(Json::parse(&text), Err(SchemaError::Invalid(_))), "{text}");
            _ = schema.encode(&text, None, &mut Vec::new());
        }
    }
}
