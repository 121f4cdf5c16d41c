//! The named types that a text defines and uses.

use super::model::{Kind, Name};
use super::parser::{NAME_BYTES, without_comments};
use crate::json::Json;
use crate::schema::{Outline, SchemaError};

pub(crate) fn read(text: &str) -> Result<Outline, SchemaError> {
    let (json, mut names) = (Json::parse(&without_comments(text))?, Names::default());
    let name = names.visit(&json, "")?;
    let Names { mut outline, used, .. } = names;
    let is_defined = |name: &str| outline.defined.contains(name);
    let foreign =
        used.iter().filter(|(written, name)| !is_defined(written) && !is_defined(name.full()));
    outline.imports = foreign.map(|(_, name)| name.full().to_owned()).collect();
    Ok(Outline { name: name.map(|name| name.full().to_owned()), ..outline })
}

#[derive(Default)]
struct Names<'a> {
    outline: Outline,
    /// Each use as it is written, and with its namespace.
    used: Vec<(&'a str, Name)>,
    bytes: usize,
}

impl<'a> Names<'a> {
    /// The name that `json` itself defines.
    fn visit(&mut self, json: &'a Json, namespace: &str) -> Result<Option<Name>, SchemaError> {
        let text = |name| json.get(name).and_then(Json::as_str);
        let inner = match json.as_str().or(text("type")) {
            Some("record" | "error" | "enum" | "fixed") => {
                let Some(written) = text("name") else { return Ok(None) };
                let name = self.qualified(written, text("namespace").unwrap_or(namespace))?;
                self.outline.defined.insert(name.full().to_owned());
                let fields = json.get("fields").and_then(Json::as_array).unwrap_or_default();
                for kind in fields.iter().filter_map(|field| field.get("type")) {
                    self.visit(kind, name.namespace())?;
                }
                return Ok(Some(name));
            }
            Some("array") => json.get("items").map(std::slice::from_ref),
            Some("map") => json.get("values").map(std::slice::from_ref),
            Some(written) if Kind::primitive(written).is_none() => {
                let name = self.qualified(written, namespace)?;
                self.used.push((written, name));
                None
            }
            _ => json.as_array(),
        };
        for kind in inner.unwrap_or_default() {
            self.visit(kind, namespace)?;
        }
        Ok(None)
    }

    fn qualified(&mut self, written: &str, namespace: &str) -> Result<Name, SchemaError> {
        let name = Name::new(written, namespace);
        self.bytes += name.full().len();
        if self.bytes > NAME_BYTES {
            let why = format!("the names have more than {NAME_BYTES} bytes with their namespaces");
            return Err(SchemaError::Limit(why));
        }
        Ok(name)
    }
}
