//! A JSON tree that keeps the order of fields and the digits of numbers.
//!
//! The features of serde_json that do this would change every other user of that crate in the
//! binary. Here serde_json still parses; only the text of each number comes from a second scan.

use std::collections::HashMap;
use std::fmt::{self, Write};

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::limits::DEPTH;
use crate::schema::SchemaError;

/// A JSON value. `Display` prints it without white space.
#[allow(missing_docs, reason = "these are JSON's types")]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Json {
    Null,
    Bool(bool),
    /// The number as it was written.
    Number(String),
    String(String),
    Array(Vec<Json>),
    /// A name that was written twice has its first place and its last value.
    Object(Vec<(String, Json)>),
}

impl Json {
    /// Parses one value with at most [`DEPTH`] levels.
    pub fn parse(text: &str) -> Result<Json, SchemaError> {
        let mut parser = serde_json::Deserializer::from_str(text);
        let value = Builder(&mut Numbers(text)).deserialize(&mut parser);
        value.and_then(|value| parser.end().map(|()| value)).map_err(|error| {
            let why = error.to_string();
            match why.starts_with("recursion limit") {
                true => SchemaError::Limit(format!("the JSON has more than {DEPTH} levels")),
                false => SchemaError::Invalid(format!("invalid JSON: {why}")),
            }
        })
    }

    /// A field of an object, found by a linear search.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Json> {
        self.as_object()?.iter().find(|(key, _)| key == name).map(|(_, value)| value)
    }

    /// The text of a string.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }

    /// The elements of an array.
    #[must_use]
    pub fn as_array(&self) -> Option<&[Json]> {
        if let Json::Array(elements) = self { Some(elements) } else { None }
    }

    /// The fields of an object.
    #[must_use]
    pub fn as_object(&self) -> Option<&[(String, Json)]> {
        if let Json::Object(fields) = self { Some(fields) } else { None }
    }

    /// Sorts the fields of every object by name.
    pub fn sort_keys(&mut self) {
        match self {
            Json::Array(elements) => elements.iter_mut().for_each(Json::sort_keys),
            Json::Object(fields) => {
                fields.sort_by(|one, other| one.0.cmp(&other.0));
                fields.iter_mut().for_each(|(_, value)| value.sort_keys());
            }
            Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => {}
        }
    }
}

/// Prints a text as a JSON string, escaped as Java's Jackson does.
#[derive(Clone, Copy, Debug)]
pub struct Quoted<'a>(pub &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        let mut rest = self.0;
        while let Some(at) = rest.bytes().position(|b| b < b' ' || b == b'"' || b == b'\\') {
            f.write_str(&rest[..at])?;
            match rest.as_bytes()[at] {
                b'\x08' => f.write_str("\\b"),
                b'\t' => f.write_str("\\t"),
                b'\n' => f.write_str("\\n"),
                b'\x0c' => f.write_str("\\f"),
                b'\r' => f.write_str("\\r"),
                byte @ (b'"' | b'\\') => write!(f, "\\{}", char::from(byte)),
                byte => write!(f, "\\u{byte:04X}"),
            }?;
            rest = &rest[at + 1..];
        }
        f.write_str(rest)?;
        f.write_char('"')
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |index: usize| if index == 0 { "" } else { "," };
        match self {
            Json::Null => f.write_str("null"),
            Json::Bool(value) => write!(f, "{value}"),
            Json::Number(digits) => f.write_str(digits),
            Json::String(text) => Quoted(text).fmt(f),
            Json::Array(elements) => {
                f.write_char('[')?;
                for (index, element) in elements.iter().enumerate() {
                    write!(f, "{}{element}", comma(index))?;
                }
                f.write_char(']')
            }
            Json::Object(fields) => {
                f.write_char('{')?;
                for (index, (name, value)) in fields.iter().enumerate() {
                    write!(f, "{}{}:{value}", comma(index), Quoted(name))?;
                }
                f.write_char('}')
            }
        }
    }
}

/// The text after the last number that the parser has reported.
struct Numbers<'a>(&'a str);

impl Numbers<'_> {
    fn take(&mut self) -> Json {
        let (mut in_string, mut is_escaped) = (false, false);
        let start = self.0.bytes().position(|byte| {
            in_string ^= byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            !in_string && (byte == b'-' || byte.is_ascii_digit())
        });
        let rest = &self.0[start.expect("the parser has seen a number")..];
        let is_part = |c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '.' | 'e' | 'E');
        let (digits, rest) = rest.split_at(rest.find(|c| !is_part(c)).unwrap_or(rest.len()));
        self.0 = rest;
        Json::Number(digits.to_owned())
    }
}

struct Builder<'a, 'b>(&'a mut Numbers<'b>);

impl<'de> DeserializeSeed<'de> for Builder<'_, '_> {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Json, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Builder<'_, '_> {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bool(value))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Json, E> {
        Ok(self.0.take())
    }

    fn visit_u64<E>(self, _: u64) -> Result<Json, E> {
        Ok(self.0.take())
    }

    fn visit_f64<E>(self, _: f64) -> Result<Json, E> {
        Ok(self.0.take())
    }

    fn visit_str<E>(self, text: &str) -> Result<Json, E> {
        Ok(Json::String(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Json, A::Error> {
        let mut elements = Vec::new();
        while let Some(element) = array.next_element_seed(Builder(self.0))? {
            elements.push(element);
        }
        Ok(Json::Array(elements))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Json, A::Error> {
        /// Up to so many fields, a linear search is cheaper than a table.
        const FEW: usize = 16;
        let mut fields: Vec<(String, Json)> = Vec::new();
        let mut later: HashMap<String, usize> = HashMap::new();
        while let Some(name) = object.next_key::<String>()? {
            let value = object.next_value_seed(Builder(self.0))?;
            let early = fields.iter().take(FEW).position(|(known, _)| *known == name);
            if let Some(index) = early.or_else(|| later.get(&name).copied()) {
                fields[index].1 = value;
                continue;
            }
            if fields.len() >= FEW {
                later.insert(name.clone(), fields.len());
            }
            fields.push((name, value));
        }
        Ok(Json::Object(fields))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_and_digits_are_kept() {
        for (text, printed) in [
            (r#"{ "b": 1.50, "a": [-0, 1E+2, true] }"#, r#"{"b":1.50,"a":[-0,1E+2,true]}"#),
            (r#"["1\"2\\", 123456789012345678901]"#, r#"["1\"2\\",123456789012345678901]"#),
            (r#"{"a":1,"b":null,"a":3}"#, r#"{"a":3,"b":null}"#),
            (r#""\u001f\n\u00e9\/""#, "\"\\u001F\\né/\""),
        ] {
            assert_eq!(Json::parse(text).expect(text).to_string(), printed);
        }
    }

    #[test]
    fn a_repeated_name_in_a_wide_object_has_its_last_value() {
        let fields = Vec::from_iter((0..40).map(|n| format!(r#""{}":{n}"#, n % 20)));
        let parsed = Json::parse(&format!("{{{}}}", fields.join(","))).expect("JSON");
        assert_eq!(parsed.as_object().map(<[_]>::len), Some(20));
        assert_eq!(parsed.get("19"), Some(&Json::Number("39".to_owned())));
    }

    #[test]
    fn depth_is_a_limit_and_bad_syntax_is_invalid() {
        let nested = |levels| Json::parse(&("[".repeat(levels) + &"]".repeat(levels)));
        assert!(nested(DEPTH).is_ok());
        assert!(matches!(nested(DEPTH + 1), Err(SchemaError::Limit(_))));
        for text in ["", "{", "1 2", "01", "[1,]", "1e999"] {
            assert!(matches!(Json::parse(text), Err(SchemaError::Invalid(_))), "{text}");
        }
    }
}
