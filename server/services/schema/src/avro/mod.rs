//! Avro, with the texts and verdicts of Apache's Java library as Confluent's registry uses it.
//!
//! Records are a direct walk over the model. The crate apache-avro needs its own parse of the
//! schema, which refuses schemas that Java accepts; it has one allocation limit for the whole
//! process, and builds a tree of values that no limit on the output bounds.

mod branches;
mod byte_string;
mod columns;
mod compatibility;
mod decimal;
mod decode;
mod defaults;
mod encode;
mod logical;
mod meaning;
mod model;
mod number;
pub(crate) mod outline;
mod parser;
mod path;
mod printer;
#[cfg(test)]
mod tests;

use std::any::Any;
use std::sync::Arc;

use crate::column::Column;
use crate::json::Json;
use crate::limits::DEPTH;
use crate::schema::{Format, Incompatibility, JsonStyle, Reference, Schema, SchemaError};
use byte_string::Strings;
use decode::Labels;
use model::{Kind, Model};
use printer::Form;

pub(crate) fn parse(
    text: &str,
    references: &[Reference<'_>],
) -> Result<Arc<dyn Schema>, SchemaError> {
    let model = parser::parse(text, references)?;
    // The stored text defines each type at its first use, and must parse again.
    if model.may_print_deeper && Json::parse(&model.canonical()).is_err() {
        return Err(SchemaError::Limit(format!(
            "with each type defined at its first use, the schema has more than {DEPTH} levels"
        )));
    }
    Ok(Arc::new(model))
}

impl Schema for Model {
    fn format(&self) -> Format {
        Format::Avro
    }

    fn validate_new(&self) -> Result<(), SchemaError> {
        match &self.tolerated {
            Some(fault) => Err(SchemaError::Invalid(fault.clone())),
            None => defaults::validate(self),
        }
    }

    fn implied_bytes(&self) -> usize {
        let named = self.types.iter().filter_map(|one| one.kind.named());
        let names = named.flat_map(|named| named.aliases.iter().chain([&named.name]));
        names.map(|name| name.full().len()).sum()
    }

    fn canonical(&self) -> String {
        printer::print(self, Form::Canonical)
    }

    fn normalized(&self) -> String {
        printer::print(self, Form::Normalized)
    }

    fn identity(&self) -> String {
        let canonical = self.canonical();
        let Ok(mut json) = Json::parse(&canonical) else { return canonical };
        json.sort_keys();
        json.to_string()
    }

    fn formatted(&self, format: &str) -> Option<String> {
        format.eq_ignore_ascii_case("resolved").then(|| printer::print(self, Form::Resolved))
    }

    fn record_name(&self) -> Option<String> {
        match self.kind(self.root) {
            Kind::Record(record) => Some(record.named.name.full().to_owned()),
            _ => None,
        }
    }

    fn check_reads(&self, writer: &dyn Schema) -> Result<Vec<Incompatibility>, SchemaError> {
        let writer: &dyn Any = writer;
        let writer = writer.downcast_ref().expect("the writer's schema is Avro");
        let faults = compatibility::check(self, writer)?;
        Ok(if faults.is_empty() { meaning::changes(self, writer) } else { faults })
    }

    fn changed_meanings(&self, old: &dyn Schema) -> Vec<String> {
        let Some(old) = (old as &dyn Any).downcast_ref() else { return Vec::new() };
        let sentence = |Incompatibility { path, reader, writer, .. }| match path.is_empty() {
            true => format!("the value changes from {writer} to {reader}"),
            false => format!("field '{path}' changes from {writer} to {reader}"),
        };
        meaning::changes(self, old).into_iter().map(sentence).collect()
    }

    fn encode(&self, json: &str, _: Option<&str>, out: &mut Vec<u8>) -> Result<(), SchemaError> {
        encode::encode(self, json, Strings::Standard, out)
    }

    fn encode_literal(
        &self,
        json: &str,
        _: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<(), SchemaError> {
        encode::encode(self, json, Strings::Literal, out)
    }

    fn encode_plain(
        &self,
        json: &str,
        _: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<(), SchemaError> {
        encode::encode(self, json, Strings::Plain, out)
    }

    fn decode(&self, payload: &[u8], style: JsonStyle) -> Result<String, SchemaError> {
        let labels = if style == JsonStyle::Plain { Labels::Needed } else { Labels::All };
        decode::decode(self, payload, labels).map(|(json, _)| json)
    }

    fn decode_plain(&self, payload: &[u8]) -> Result<(String, Option<String>), SchemaError> {
        let (json, has_label) = decode::decode(self, payload, Labels::Needed)?;
        let bare = has_label.then(|| decode::decode(self, payload, Labels::None)).transpose()?;
        Ok((json, bare.map(|(bare, _)| bare)))
    }

    fn columns(&self) -> Result<Vec<Column>, SchemaError> {
        columns::columns(self, false)
    }

    fn full_columns(&self, _: Option<&str>) -> Result<Vec<Column>, SchemaError> {
        columns::columns(self, true)
    }
}
