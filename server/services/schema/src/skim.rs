//! What a schema's text tells without its parser and without its references.

use serde::Deserialize;

use crate::json::Json;
use crate::protobuf::skim as protobuf;
use crate::schema::Format;

/// The text without its layout: JSON with sorted keys, or Protobuf's tokens. `None` if the text
/// is not even that.
#[must_use]
pub fn without_layout(format: Format, text: &str) -> Option<String> {
    if format == Format::Protobuf {
        return protobuf::tokens(text);
    }
    let mut json = Json::parse(text).ok()?;
    json.sort_keys();
    Some(json.to_string())
}

/// Visits each name that a serializer's record-name strategy may use: Avro's full name, the title,
/// or the full name of any message. Returns false if the text alone does not tell.
///
/// The broker calls this, so it builds no tree and does not recurse.
pub fn record_names(format: Format, text: &str, visit: &mut dyn FnMut(&str)) -> bool {
    #[derive(Deserialize)]
    struct Named {
        r#type: String,
        name: Option<String>,
        namespace: Option<String>,
    }
    #[derive(Deserialize)]
    struct Titled {
        title: Option<String>,
    }
    let name = match (format, text.trim_start().bytes().next()) {
        (Format::Protobuf, _) => return protobuf::message_names(text, visit),
        (Format::Json, Some(b'{')) => serde_json::from_str(text).map(|top: Titled| top.title),
        (Format::Avro, Some(b'"')) => serde_json::from_str(text),
        (Format::Avro, Some(b'{')) => serde_json::from_str(text).map(|top: Named| {
            Some(match (top.name, top.namespace.filter(|space| !space.is_empty())) {
                (Some(name), Some(space)) if !name.contains('.') => format!("{space}.{name}"),
                (name, _) => name.unwrap_or(top.r#type),
            })
        }),
        (Format::Avro | Format::Json, _) => return false,
    };
    name.iter().flatten().for_each(|name| visit(name));
    name.is_ok()
}
