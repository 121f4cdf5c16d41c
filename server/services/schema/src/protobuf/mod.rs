//! Protobuf, as .proto text or as a serialized descriptor.
//!
//! A descriptor is first printed as text, so both forms pass through one parser (`parser`) and one
//! linker (`link`). A schema keeps its text and its linked types, and parses the text again for
//! the rarer questions.

mod builtin;
mod columns;
mod compatibility;
mod compiled_option;
mod cost;
mod custom_option;
mod descriptor;
mod edition;
mod index;
mod limits;
mod link;
mod lower;
mod normal_option;
mod option;
pub(crate) mod outline;
mod parser;
mod print;
mod record;
mod repair;
mod search;
pub(crate) mod skim;
mod source;
#[cfg(test)]
mod tests;
mod token;

use std::any::Any;
use std::collections::HashSet;
use std::fmt;
use std::sync::{Arc, OnceLock};

use prost_reflect::FileDescriptor;
use prost_reflect::prost_types::DescriptorProto;

use self::index::Messages;
use self::link::Linked;
use self::print::{Mode, print};
use self::source::Source;
use crate::column::Column;
use crate::limits::SCHEMA_BYTES;
use crate::schema::{Format, Incompatibility, JsonStyle, Likeness, Reference, Schema, SchemaError};

pub(crate) fn parse(
    schema: &str,
    references: &[Reference<'_>],
) -> Result<Arc<dyn Schema>, SchemaError> {
    let mut text = link::text_of(link::ROOT, schema)?.into_owned();
    let mut source = parser::parse(link::ROOT, &text)?;
    let Linked { file, mut fault, ambiguity } = link::link(&source, references)?;
    let (is_descriptor, mut plain) = (descriptor::is_serialized(schema), None);
    if is_descriptor {
        let whole = link::text_with_options(schema, &source, file.parent_pool());
        match whole.and_then(|whole| Ok((parser::parse(link::ROOT, &whole)?, whole))) {
            Ok((parsed, whole)) if whole != text => {
                (source, plain) = (parsed, Some(std::mem::replace(&mut text, whole)));
            }
            Ok(_) => {}
            // A lookup must still find what was stored for this descriptor.
            Err(error) => fault = fault.or(Some(error)),
        }
    }
    let canonical = print(&source, Mode::Canonical, file.parent_pool());
    limits::check(canonical.len(), SCHEMA_BYTES, "bytes in a schema's canonical text")?;
    link::qualify(&mut source.file, &file)?;
    let fault = fault.or_else(|| link::check_defaults(&mut source.file, file.parent_pool()).err());
    let counts_entries = is_descriptor && lacks_json_names(&source.file.message_type);
    let (typed, undeclared) = match exported_file(&source, &file) {
        Some(exported) => (exported.clone(), map_entries(&exported)),
        None => (file.clone(), undeclared(source)?),
    };
    let first_enum = typed.enums().next().map(|first| first.full_name().to_owned());
    let messages = Messages::of(&typed, &undeclared);
    let name = messages.first().ok().map(|first| first.full_name().to_owned()).or(first_enum);
    let (identity, serialized) = Default::default();
    Ok(Arc::new(Protobuf {
        text,
        is_descriptor,
        plain,
        counts_entries,
        canonical,
        identity,
        serialized,
        file,
        name,
        messages,
        fault,
        ambiguity,
    }))
}

/// Python's client and JavaScript's both send a descriptor, but only Python's counts map entries
/// in message indexes. In JavaScript's descriptor each field has a JSON name.
fn lacks_json_names(messages: &[DescriptorProto]) -> bool {
    messages.iter().any(|message| {
        message.field.iter().any(|field| field.json_name.is_none())
            || lacks_json_names(&message.nested_type)
    })
}

/// A file that has only one public import stands for the imported file.
fn exported_file(source: &Source, file: &FileDescriptor) -> Option<FileDescriptor> {
    let own = &source.file;
    let definitions =
        own.message_type.len() + own.enum_type.len() + own.service.len() + own.extension.len();
    match (&own.dependency[..], own.public_dependency.len(), definitions) {
        ([import], 1, 0) => file.parent_pool().get_file_by_name(import),
        _ => None,
    }
}

fn map_entries(file: &FileDescriptor) -> HashSet<String> {
    let entries = file.parent_pool().all_messages().filter(|message| message.is_map_entry());
    entries.map(|entry| entry.full_name().to_owned()).collect()
}

/// The full names of the messages that have no `message` statement.
fn undeclared(mut source: Source) -> Result<HashSet<String>, SchemaError> {
    let mut names = HashSet::new();
    source::each_message(&mut std::mem::take(&mut source.file), &mut |_, name, path| {
        names.extend((!source.is_declared(path)).then(|| name.to_owned()));
        Ok(())
    })?;
    Ok(names)
}

struct Protobuf {
    text: String,
    is_descriptor: bool,
    /// For a descriptor with custom options, the text without them, as Confluent stores it.
    plain: Option<String>,
    /// Whether the sender counts map entries in message indexes even if it asks to normalize.
    counts_entries: bool,
    canonical: String,
    identity: OnceLock<String>,
    serialized: OnceLock<String>,
    /// The first file of its pool.
    file: FileDescriptor,
    name: Option<String>,
    messages: Messages,
    fault: Option<SchemaError>,
    ambiguity: Option<SchemaError>,
}

impl Protobuf {
    fn check_unambiguous(&self) -> Result<(), SchemaError> {
        let refuse =
            |why| Err(limits::invalid(format!("the schema cannot convert records: {why}")));
        self.ambiguity.as_ref().map_or(Ok(()), refuse)
    }

    fn source(&self) -> Source {
        parser::parse(link::ROOT, &self.text).expect("the text has been parsed before")
    }

    /// The source with full type names.
    fn qualified(&self) -> Source {
        let mut source = self.source();
        link::qualify(&mut source.file, &self.file).expect("the file has been qualified before");
        source
    }
}

impl fmt::Debug for Protobuf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Protobuf").field(&self.canonical).finish()
    }
}

impl Schema for Protobuf {
    fn format(&self) -> Format {
        Format::Protobuf
    }

    fn implied_bytes(&self) -> usize {
        let pool = self.file.parent_pool();
        let fields = pool.all_messages().map(|one| (one.fields().len(), one.full_name().len()));
        let values = pool.all_enums().map(|one| (one.values().len(), one.full_name().len()));
        fields.chain(values).map(|(count, name)| (count + 1) * (1024 + 2 * name)).sum()
    }

    fn validate_new(&self) -> Result<(), SchemaError> {
        self.fault.clone().map_or(Ok(()), Err)
    }

    fn canonical(&self) -> String {
        self.canonical.clone()
    }

    fn normalized(&self) -> String {
        let mut source = self.qualified();
        if !self.counts_entries {
            source.hide_entries();
        }
        print(&source, Mode::Normalized, self.file.parent_pool())
    }

    fn identity(&self) -> String {
        let identity = || print(&self.qualified(), Mode::Identity, self.file.parent_pool());
        self.identity.get_or_init(identity).clone()
    }

    fn bare_identity(&self) -> String {
        search::bare_identity(self)
    }

    fn is_compiled(&self) -> bool {
        self.is_descriptor
    }

    fn aliases(&self) -> Vec<String> {
        search::aliases(self)
    }

    fn fallbacks(&self, is_normalized: bool) -> Box<dyn Iterator<Item = (Likeness, String)> + '_> {
        Box::new(search::fallbacks(self, is_normalized))
    }

    fn formatted(&self, format: &str) -> Option<String> {
        let pool = self.file.parent_pool();
        match format.to_ascii_lowercase().as_str() {
            "default" => Some(self.canonical()),
            "ignore_extensions" => Some(print(&self.source(), Mode::WithoutExtensions, pool)),
            "serialized" => {
                let serialize = || descriptor::serialize(&self.qualified(), pool);
                Some(self.serialized.get_or_init(serialize).clone())
            }
            _ => None,
        }
    }

    fn record_name(&self) -> Option<String> {
        self.name.clone()
    }

    fn check_reads(&self, writer: &dyn Schema) -> Result<Vec<Incompatibility>, SchemaError> {
        let writer: &Protobuf = (writer as &dyn Any).downcast_ref().expect("a Protobuf schema");
        compatibility::check(&self.file, &writer.file)
    }

    fn encode(
        &self,
        json: &str,
        message: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<(), SchemaError> {
        self.check_unambiguous()?;
        let start = out.len();
        let message = self.messages.write(message, out)?;
        record::encode(message, json, out).inspect_err(|_| out.truncate(start))
    }

    fn decode(&self, mut payload: &[u8], style: JsonStyle) -> Result<String, SchemaError> {
        self.check_unambiguous()?;
        let message = self.messages.read(&mut payload)?;
        record::decode(message, payload, style)
    }

    fn find_message(&self, name: &str) -> Result<String, SchemaError> {
        Ok(self.messages.write(Some(name), &mut Vec::new())?.full_name().to_owned())
    }

    fn message_name(&self, mut payload: &[u8]) -> Option<String> {
        self.messages.read(&mut payload).ok().map(|message| message.full_name().to_owned())
    }

    fn columns(&self) -> Result<Vec<Column>, SchemaError> {
        self.full_columns(None)
    }

    fn full_columns(&self, message: Option<&str>) -> Result<Vec<Column>, SchemaError> {
        columns::columns(self.messages.write(message, &mut Vec::new())?, &self.source())
    }
}
