//! JSON Schema, drafts 4 to 2020-12.
//!
//! A schema and its references become one graph of subschemas, in which the drafts' spellings are
//! unified and every `$ref` is resolved. Compatibility, columns and validation read that graph.

mod columns;
mod compat;
mod engine;
mod expansion;
mod graph;
mod load;
mod lower;
mod number;
mod resolve;
mod rounding;
#[cfg(test)]
mod tests;
mod text;
mod validate;

use std::any::Any;
use std::sync::{Arc, OnceLock};

use crate::column::Column;
use crate::json::Json;
use crate::limits::DECODED_BYTES;
use crate::schema::{Format, Incompatibility, JsonStyle, Reference, Schema, SchemaError};

#[derive(Debug)]
struct JsonSchema {
    canonical: String,
    title: Option<String>,
    graph: graph::Graph,
    /// Built for the first record: a registry never needs one.
    validator: OnceLock<Result<Box<validate::Validator>, SchemaError>>,
}

pub(crate) fn parse(
    text: &str,
    references: &[Reference<'_>],
) -> Result<Arc<dyn Schema>, SchemaError> {
    let mut root = Json::parse(text)?;
    let mut documents = Vec::with_capacity(references.len());
    for Reference { name, text } in references {
        let document = Json::parse(text).map_err(|error| {
            let name = text::quoted(name);
            SchemaError::Invalid(format!("the reference {name} is no JSON Schema: {error}"))
        })?;
        documents.push((*name, document));
    }
    let graph = load::load(&root, &documents)?;
    number::respell(&mut root, number::as_java_prints);
    let title = root.get("title").and_then(Json::as_str).map(str::to_owned);
    let canonical = root.to_string();
    Ok(Arc::new(JsonSchema { canonical, title, graph, validator: OnceLock::new() }))
}

impl JsonSchema {
    fn sorted(&self) -> Json {
        let mut json = Json::parse(&self.canonical).expect("the canonical text is JSON");
        json.sort_keys();
        json
    }
}

impl Schema for JsonSchema {
    fn format(&self) -> Format {
        Format::Json
    }

    fn implied_bytes(&self) -> usize {
        engine::compiled_bytes(self.graph.nodes.iter().flat_map(graph::Node::patterns))
    }

    fn canonical(&self) -> String {
        self.canonical.clone()
    }

    fn normalized(&self) -> String {
        self.sorted().to_string()
    }

    fn identity(&self) -> String {
        let mut json = self.sorted();
        number::respell(&mut json, number::as_double);
        json.to_string()
    }

    fn formatted(&self, _: &str) -> Option<String> {
        None
    }

    fn record_name(&self) -> Option<String> {
        self.title.clone()
    }

    fn check_reads(&self, writer: &dyn Schema) -> Result<Vec<Incompatibility>, SchemaError> {
        let writer: &JsonSchema = (writer as &dyn Any).downcast_ref().expect("a JSON Schema");
        compat::check(&writer.graph, &self.graph)
    }

    fn encode(&self, json: &str, _: Option<&str>, out: &mut Vec<u8>) -> Result<(), SchemaError> {
        let record = Json::parse(json)?;
        let built = self.validator.get_or_init(|| validate::Validator::new(&self.graph));
        built.as_ref().map_err(SchemaError::clone)?.check(&self.graph, &record)?;
        out.extend_from_slice(record.to_string().as_bytes());
        Ok(())
    }

    /// Like Confluent's deserializer by default, this does not validate.
    fn decode(&self, payload: &[u8], _: JsonStyle) -> Result<String, SchemaError> {
        if payload.len() > DECODED_BYTES {
            let size = payload.len();
            let why = format!("the record has {size} bytes, and the limit is {DECODED_BYTES}");
            return Err(SchemaError::Limit(why));
        }
        let text = str::from_utf8(payload)
            .map_err(|error| SchemaError::Invalid(format!("the record is not UTF-8: {error}")))?;
        Ok(Json::parse(text)?.to_string())
    }

    fn columns(&self) -> Result<Vec<Column>, SchemaError> {
        columns::of(&self.graph)
    }

    fn full_columns(&self, _: Option<&str>) -> Result<Vec<Column>, SchemaError> {
        columns::full(&self.graph)
    }
}
