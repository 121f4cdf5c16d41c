//! Users' text within messages: short, and without control characters.

use crate::json::{Json, Quoted};

/// At most `limit` characters of a text.
pub(super) fn excerpt(text: &str, limit: usize) -> String {
    let mut kept = String::new();
    for (count, character) in text.chars().enumerate() {
        if count == limit {
            return kept + "...";
        }
        match character.is_control() {
            true => kept.extend(character.escape_default()),
            false => kept.push(character),
        }
    }
    kept
}

/// A name in quotes.
pub(super) fn quoted(name: &str) -> String {
    excerpt(&Quoted(name).to_string(), 200)
}

/// A value as JSON.
pub(super) fn shown(value: &Json) -> String {
    excerpt(&value.to_string(), 100)
}

/// A name as a part of a JSON pointer.
pub(super) fn segment(name: &str) -> String {
    excerpt(name, 200).replace('~', "~0").replace('/', "~1")
}
