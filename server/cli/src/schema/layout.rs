//! Lays a schema out in lines, for reading and for comparing.

use corelog_schema::json::{Json, Quoted};

use crate::registry::Version;

/// A JSON value that fits into so many columns stays on one line.
const WIDTH: usize = 80;

/// JSON is indented. Any other text stays as it is.
pub(super) fn schema(text: &str) -> String {
    let Ok(json) = Json::parse(text) else { return text.trim_end().to_owned() };
    indented(&json, 0)
}

/// The lines about a version's references, metadata and rules.
pub(super) fn attachments(version: &Version) -> String {
    let references = version.references.iter();
    let references = references
        .map(|it| format!("reference: {}={}@{}\n", Quoted(&it.name), it.subject, it.version));
    let parts = [("metadata", &version.metadata), ("rules", &version.rule_set)].into_iter();
    let parts = parts.filter_map(|(name, part)| {
        Some(format!("{name}: {}\n", schema(&part.as_ref()?.to_string())))
    });
    references.chain(parts).collect()
}

/// The top level and each list of fields have a line per item, so that a change moves no other.
fn indented(json: &Json, level: usize) -> String {
    let (brackets, items): (_, Vec<String>) = match json {
        Json::Array(all) => (["[", "]"], all.iter().map(|it| indented(it, level + 1)).collect()),
        Json::Object(fields) => {
            let field = |(name, it): &(String, Json)| {
                format!("{}: {}", Quoted(name), indented(it, level + 1))
            };
            (["{", "}"], fields.iter().map(field).collect())
        }
        scalar => return scalar.to_string(),
    };
    let ([open, close], line, margin) = (brackets, items.join(", "), "  ".repeat(level));
    let is_object = |value: &Json| value.as_object().is_some();
    let has_fields = match json {
        Json::Object(fields) => fields.iter().all(|(_, value)| is_object(value)),
        _ => json.as_array().is_some_and(|all| all.iter().all(is_object)),
    };
    let fits = margin.len() + line.len() <= WIDTH && !line.contains('\n');
    match items.is_empty() || (level > 0 && fits && !has_fields) {
        true => format!("{open}{line}{close}"),
        false => {
            let lines = items.join(&format!(",\n{margin}  "));
            format!("{open}\n{margin}  {lines}\n{margin}{close}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_field_has_a_line_and_keeps_its_order_and_digits() {
        for (text, expected) in [
            (
                r#"{"z":1.50,"fields":[{"name":"a","type":["null","int"]}],"e":[]}"#,
                "{\n  \"z\": 1.50,\n  \"fields\": [\n    \
                 {\"name\": \"a\", \"type\": [\"null\", \"int\"]}\n  ],\n  \"e\": []\n}",
            ),
            (r#""string""#, r#""string""#),
            ("message A {\n}\n", "message A {\n}"),
        ] {
            assert_eq!(schema(text), expected);
        }
    }
}
