//! Finds a value in JSON text without building the document, which could take 16 times its size.

use std::borrow::Cow;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

/// The text of the value at a path of member names and array indexes. Of several members with one
/// name, the last counts.
pub(super) fn find<'a>(json: &'a [u8], path: &[String]) -> Option<&'a str> {
    path.iter().try_fold(str::from_utf8(json).ok()?, |text, step| {
        let mut input = serde_json::Deserializer::from_str(text);
        let found = input.deserialize_any(Step(step)).ok()?;
        input.end().ok()?;
        found.map(RawValue::get)
    })
}

/// The content of a JSON string. `None` for any other text.
pub(super) fn string(json: &str) -> Option<Cow<'_, str>> {
    let content = json.strip_prefix('"')?.strip_suffix('"')?;
    match content.contains('\\') {
        true => serde_json::from_str(json).ok().map(Cow::Owned),
        false => Some(content.into()),
    }
}

/// Valid JSON without the white space between its tokens.
pub(super) fn compact(json: &str) -> Cow<'_, str> {
    if !json.bytes().any(|byte| byte.is_ascii_whitespace()) {
        return json.into();
    }
    let (mut text, mut in_string, mut is_escaped) = (json.to_owned(), false, false);
    text.retain(|character| {
        in_string ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        in_string || !character.is_ascii_whitespace()
    });
    text.into()
}

/// Visits an object or an array, and keeps the child with this name.
struct Step<'a>(&'a str);

impl<'de> Visitor<'de> for Step<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(is_wanted) = map.next_key_seed(IsName(self.0))? {
            if is_wanted {
                found = Some(map.next_value()?);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let wanted = self.0.parse::<usize>().ok().filter(|index| index.to_string() == self.0);
        let (mut found, mut index) = (None, 0);
        while let Some(item) = items.next_element::<&RawValue>()? {
            if wanted == Some(index) {
                found = Some(item);
            }
            index += 1;
        }
        Ok(found)
    }
}

/// Compares a member's name without copying the name.
struct IsName<'a>(&'a str);

impl<'de> DeserializeSeed<'de> for IsName<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<bool, D::Error> {
        input.deserialize_str(self)
    }
}

impl Visitor<'_> for IsName<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E: serde::de::Error>(self, name: &str) -> Result<bool, E> {
        Ok(name == self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_lead_through_objects_and_arrays() {
        for (json, path, expected) in [
            (r#" {"a": [1, {"b": 2.50}]} "#, "a.1.b", Some("2.50")),
            (r#"{"a":1,"a":"x"}"#, "a", Some(r#""x""#)),
            (r#"{"\u0061":null}"#, "a", Some("null")),
            (r#"{"0":1}"#, "0", Some("1")),
            ("[1,2]", "2", None),
            ("[1,2]", "01", None),
            (r#"{"a":1}"#, "a.b", None),
            (r#"{"a":1,"#, "a", None),
            (r#"{"a":1} x"#, "a", None),
        ] {
            let path: Vec<String> = path.split('.').map(str::to_owned).collect();
            assert_eq!(find(json.as_bytes(), &path), expected, "{json}");
        }
    }
}
