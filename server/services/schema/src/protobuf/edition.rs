//! The features of an edition that decide how a record is encoded.

use super::limits::invalid;
use super::option::{Assignment, Literal};
use super::source::Source;
use crate::schema::SchemaError;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    Explicit,
    Implicit,
    Required,
}

/// The features of a file or a field. proto2 and proto3 have fixed ones.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Features {
    pub(super) presence: Presence,
    pub(super) is_packed: bool,
    pub(super) is_delimited: bool,
}

impl Features {
    pub(super) fn of(source: &Source) -> Result<Features, SchemaError> {
        let is_proto3 = source.file.syntax() == "proto3";
        let presence = if is_proto3 { Presence::Implicit } else { Presence::Explicit };
        let is_packed = is_proto3 || source.edition.is_some();
        Features { presence, is_packed, is_delimited: false }.at(source, &[])
    }

    /// With what the element at a path overrides.
    pub(super) fn at(mut self, source: &Source, path: &[i32]) -> Result<Features, SchemaError> {
        if source.edition.is_none() {
            return Ok(self);
        }
        for option in flatten(source.options(path).to_vec()) {
            let Some(feature) = feature(&option) else { continue };
            let value = if let Literal::Word(word) = &option.value { word.as_str() } else { "" };
            match (feature, value) {
                ("field_presence", "EXPLICIT") => self.presence = Presence::Explicit,
                ("field_presence", "IMPLICIT") => self.presence = Presence::Implicit,
                ("field_presence", "LEGACY_REQUIRED") => self.presence = Presence::Required,
                ("repeated_field_encoding", "PACKED") => self.is_packed = true,
                ("repeated_field_encoding", "EXPANDED") => self.is_packed = false,
                ("message_encoding", "DELIMITED") => self.is_delimited = true,
                ("message_encoding", "LENGTH_PREFIXED") => self.is_delimited = false,
                ("enum_type", "OPEN" | "CLOSED")
                | ("utf8_validation", "VERIFY" | "NONE")
                | ("json_format", "ALLOW" | "LEGACY_BEST_EFFORT") => {}
                _ if is_for_compilers(feature) => {}
                _ => {
                    let (file, option) = (source.file.name(), option.print());
                    return Err(invalid(format!("{file}: unknown feature or value in {option}")));
                }
            }
        }
        Ok(self)
    }
}

/// The `a` of `features.a`.
pub(super) fn feature(option: &Assignment) -> Option<&str> {
    option.name.get(1).filter(|_| option.name[0] == "features").map(String::as_str)
}

/// Whether a feature concerns only the source or the code for one language.
pub(super) fn is_for_compilers(feature: &str) -> bool {
    feature.starts_with('(')
        || matches!(feature, "enforce_naming_style" | "default_symbol_visibility")
}

/// Spells `features = { a: X, b: Y }` as `features.a = X` and `features.b = Y`.
pub(super) fn flatten(options: Vec<Assignment>) -> Vec<Assignment> {
    let flat = options.into_iter().flat_map(|Assignment { name, value }| match value {
        Literal::Message(fields) if name == ["features"] => {
            Vec::from_iter(fields.into_iter().map(|(key, value)| {
                let key = key.replace('[', "(").replace(']', ")");
                Assignment { name: vec![name[0].clone(), key], value }
            }))
        }
        value => vec![Assignment { name, value }],
    });
    flat.collect()
}
