//! The JSON tree of schemas and records: what it prints means the same as what it has parsed.

#![no_main]

use corelog_schema::json::Json;
use serde_json::Value;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let (ours, theirs) = (Json::parse(text), serde_json::from_str::<Value>(text));
    // Only a `Value` gives this name a meaning.
    if text.contains("$serde_json") {
        return;
    }
    assert_eq!(ours.is_ok(), theirs.is_ok());
    if let Ok(json) = ours {
        let printed = json.to_string();
        assert_eq!(serde_json::from_str::<Value>(&printed).ok(), theirs.ok());
        assert_eq!(Json::parse(&printed), Ok(json));
    }
});
