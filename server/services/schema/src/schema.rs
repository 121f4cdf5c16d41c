//! What every schema format offers.

use std::any::Any;
use std::collections::HashSet;
use std::fmt;

use crate::column::Column;

/// A schema language.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// Apache Avro, the default of a request without `schemaType`.
    #[default]
    Avro,
    /// Protocol Buffers.
    Protobuf,
    /// JSON Schema.
    Json,
}

impl Format {
    /// The value of `schemaType`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Format::Avro => "AVRO",
            Format::Protobuf => "PROTOBUF",
            Format::Json => "JSON",
        }
    }

    /// The format with this `schemaType`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Format> {
        [Format::Avro, Format::Protobuf, Format::Json].into_iter().find(|one| one.name() == name)
    }
}

/// A schema that another schema refers to.
#[derive(Clone, Copy, Debug)]
pub struct Reference<'a> {
    /// Avro's full name, the path of a Protobuf import, or the URI of a JSON `$ref`.
    pub name: &'a str,
    /// The referenced schema.
    pub text: &'a str,
}

/// The names that link a schema to others. The schema may still be invalid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outline {
    /// The full name of an Avro record, enum or fixed at the top level.
    pub name: Option<String>,
    /// The full names of all Avro types that the text defines.
    pub defined: HashSet<String>,
    /// Protobuf's imports, or the Avro types that the text does not define: each once, in the
    /// order of the text.
    pub imports: Vec<String>,
}

/// Why a schema or a record is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// The input breaks a rule of its format, or a record does not match its schema.
    #[error("{0}")]
    Invalid(String),
    /// The input exceeds a documented limit, which the text names.
    #[error("{0}")]
    Limit(String),
}

/// One reason why a reader's schema cannot read data of a writer's schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// Confluent's `errorType`, such as `TYPE_MISMATCH`.
    pub kind: &'static str,
    /// The field, with the names of the fields around it.
    pub path: String,
    /// What the reader's schema has there, as a phrase: "type int", "no such field".
    pub reader: String,
    /// What the writer's schema has there.
    pub writer: String,
}

/// How a decoded record is written as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonStyle {
    /// The format's own JSON encoding, as in Confluent's REST proxy. Avro names a union's branch.
    Standard,
    /// For people and filters: Protobuf fields keep their names, and an Avro union is its value
    /// unless that value would be encoded as another branch.
    Plain,
}

/// What a stored schema is to a request that has not found its own identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Likeness {
    /// The same schema.
    Same,
    /// A lookup may answer with the stored schema, but a registration adds a version.
    Usable,
    /// The stored schema only looks the same, for this reason.
    Unusable(&'static str),
}

/// A parsed schema with its references resolved.
pub trait Schema: Any + fmt::Debug + Send + Sync {
    /// The schema's language.
    fn format(&self) -> Format;

    /// Applies the rules that only a new schema must follow. A stored or imported schema may be
    /// older than these rules, so parsing does not apply them.
    fn validate_new(&self) -> Result<(), SchemaError> {
        Ok(())
    }

    /// About the memory that the length of the texts does not bound, as for built-in imports.
    fn implied_bytes(&self) -> usize {
        0
    }

    /// The text that Confluent's registry stores for this schema.
    fn canonical(&self) -> String;

    /// The text that is stored with `normalize=true`.
    fn normalized(&self) -> String;

    /// A text that is equal for two spellings of one schema, also after Karapace has stored one
    /// of them with sorted keys. It is never stored or served.
    fn identity(&self) -> String;

    /// The identity without the options that a registry may not have stored of a descriptor.
    fn bare_identity(&self) -> String {
        self.identity()
    }

    /// Whether it was given as a Protobuf descriptor.
    fn is_compiled(&self) -> bool {
        false
    }

    /// The texts besides its identity by which `fallbacks` find this schema once it is stored.
    fn aliases(&self) -> Vec<String> {
        Vec::new()
    }

    /// The identities and aliases to look for if no stored schema has this identity, best first.
    fn fallbacks(&self, _is_normalized: bool) -> Box<dyn Iterator<Item = (Likeness, String)> + '_> {
        Box::new(std::iter::empty())
    }

    /// The text for a `format` parameter, such as `serialized` or `resolved`. `None` if the
    /// language has no such format.
    fn formatted(&self, format: &str) -> Option<String>;

    /// The full name of the record, or of the first message, or the title.
    fn record_name(&self) -> Option<String>;

    /// Why this schema cannot read what `writer` has written. Empty if it can.
    ///
    /// # Panics
    /// `writer` has another format.
    fn check_reads(&self, writer: &dyn Schema) -> Result<Vec<Incompatibility>, SchemaError>;

    /// A sentence for each place where this schema reads the bytes of `old` as another value,
    /// which `check_reads` reports too, but the level NONE and other registries allow.
    fn changed_meanings(&self, _old: &dyn Schema) -> Vec<String> {
        Vec::new()
    }

    /// Appends the bytes that follow the schema id, for a record in either [`JsonStyle`].
    /// `message` names a Protobuf message other than the first.
    fn encode(
        &self,
        json: &str,
        message: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<(), SchemaError>;

    /// Like `encode`, but even a string such as `"9.5"` is the bytes of an Avro logical type.
    fn encode_literal(
        &self,
        json: &str,
        message: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<(), SchemaError> {
        self.encode(json, message, out)
    }

    /// Like `encode`, for JSON that a person may have written. No text is taken for the bytes of
    /// an Avro logical type.
    fn encode_plain(
        &self,
        json: &str,
        message: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<(), SchemaError> {
        self.encode(json, message, out)
    }

    /// The record in the bytes that follow the schema id, as one line of JSON.
    fn decode(&self, payload: &[u8], style: JsonStyle) -> Result<String, SchemaError>;

    /// The record in the plain style. If that JSON names a union's branch, the second text is the
    /// same without such names.
    fn decode_plain(&self, payload: &[u8]) -> Result<(String, Option<String>), SchemaError> {
        Ok((self.decode(payload, JsonStyle::Plain)?, None))
    }

    /// The full name of the Protobuf message that `encode` takes `name` for.
    fn find_message(&self, _name: &str) -> Result<String, SchemaError> {
        Err(SchemaError::Invalid("only a Protobuf schema has messages".to_owned()))
    }

    /// The full name of the Protobuf message whose indexes begin `payload`.
    fn message_name(&self, _payload: &[u8]) -> Option<String> {
        None
    }

    /// The schema as the columns of a table. A schema that is no record has one unnamed column.
    fn columns(&self) -> Result<Vec<Column>, SchemaError>;

    /// As [`Schema::columns`], with the types that Flink's own formats cannot read. `message`
    /// names a Protobuf message other than the first.
    fn full_columns(&self, message: Option<&str>) -> Result<Vec<Column>, SchemaError>;
}
