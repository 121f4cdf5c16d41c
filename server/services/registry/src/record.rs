//! The records of `_schemas`: read as Confluent's registry, Karapace and Redpanda write them, and
//! written as Confluent's registry does.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use corelog_schema::Format;
use corelog_schema::json::Quoted;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::config::{Config, Mode};
use crate::contract::Contract;
use crate::definition::{Definition, Reference};
use crate::subject;

/// The key of a record that changes nothing.
pub(crate) const NOOP_KEY: &str = r#"{"keytype":"NOOP","magic":0}"#;

/// Other registries skip this key as a NOOP, but would throw on a key type of our own. With the
/// space, compaction does not replace the record by one of their NOOPs.
const HIGHEST_IDS_KEY: &str = r#"{"keytype":"NOOP", "magic":0}"#;

/// A third spelling, so that compaction keeps both records.
const LEAP_KEY: &str = r#"{"keytype":"NOOP",  "magic":0}"#;

/// A record as the topic holds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Raw {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Option<Vec<u8>>,
}

/// What a record is about. The text is a subject, a scope or a context.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Schema(String, i32),
    Config(String),
    Mode(String),
    DeleteSubject(String),
    ClearSubject(String),
    Context(String),
    HighestIds,
    Leap,
}

#[derive(Deserialize)]
struct KeyFields<'a> {
    #[serde(borrow)]
    keytype: Cow<'a, str>,
    subject: Option<String>,
    version: Option<i32>,
    context: Option<String>,
    seq: Option<i64>,
}

impl Key {
    /// The key, and the offset at which Redpanda expected the record. `None` for a NOOP.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Option<(Key, Option<i64>)>, String> {
        let fields: KeyFields<'_> =
            serde_json::from_slice(bytes).map_err(|error| fault("key", &error))?;
        let name = subject::normalize(fields.subject.as_deref().unwrap_or_default());
        let key = match (&*fields.keytype, fields.version, fields.context) {
            ("SCHEMA", Some(version @ 1..), _) => Key::Schema(name, version),
            ("CONFIG", ..) => Key::Config(name),
            ("MODE", ..) => Key::Mode(name),
            ("DELETE_SUBJECT", ..) => Key::DeleteSubject(name),
            ("CLEAR_SUBJECT", ..) => Key::ClearSubject(name),
            ("CONTEXT", _, Some(context)) => Key::Context(context),
            ("NOOP", ..) if bytes == HIGHEST_IDS_KEY.as_bytes() => Key::HighestIds,
            ("NOOP", ..) if bytes == LEAP_KEY.as_bytes() => Key::Leap,
            ("NOOP", ..) => return Ok(None),
            _ => return Err("unknown or incomplete key".to_owned()),
        };
        Ok(Some((key, fields.seq)))
    }

    /// Confluent 8's spelling. Compaction compares these bytes.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let scoped = |keytype: &str, scope: &str| match scope {
            "" => format!(r#"{{"keytype":"{keytype}","magic":0}}"#),
            _ => format!(r#"{{"keytype":"{keytype}","subject":{},"magic":0}}"#, Quoted(scope)),
        };
        let text = match self {
            Key::Schema(subject, version) => format!(
                r#"{{"keytype":"SCHEMA","subject":{},"version":{version},"magic":1}}"#,
                Quoted(subject)
            ),
            Key::Config(scope) => scoped("CONFIG", scope),
            Key::Mode(scope) => scoped("MODE", scope),
            Key::DeleteSubject(subject) => scoped("DELETE_SUBJECT", subject),
            Key::ClearSubject(scope) => scoped("CLEAR_SUBJECT", scope),
            Key::Context(context) => format!(
                r#"{{"keytype":"CONTEXT","tenant":"default","context":{},"magic":0}}"#,
                Quoted(context)
            ),
            Key::HighestIds => HIGHEST_IDS_KEY.to_owned(),
            Key::Leap => LEAP_KEY.to_owned(),
        };
        text.into_bytes()
    }
}

/// A record that is no tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    Schema {
        subject: String,
        version: i32,
        id: i32,
        is_deleted: bool,
        definition: Arc<Definition>,
    },
    Config(String, Box<Config>),
    Mode(String, Mode),
    /// Soft-deletes the versions up to this one.
    DeleteSubject(String, i32),
    /// Removes the soft-deleted versions in a scope. Karapace cannot read this record, so only
    /// Confluent's registry writes it.
    ClearSubject(String),
    Context(String),
    /// By context. Without this record, compaction would free the id of a deleted schema.
    HighestIds(BTreeMap<String, i32>),
    Leap(Leap),
}

/// The last leap of the ids after a mirror's failover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Leap {
    /// Where the record was first written. Mirrors copy the record into other topics.
    pub(crate) topic_id: String,
    /// That topic's `mirror.failovers` at the time.
    pub(crate) failovers: i32,
    /// New ids exceed this one, also in contexts that only the source has known.
    pub(crate) highest_lost_id: i32,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct SchemaFields<'a> {
    subject: Option<Cow<'a, str>>,
    version: Option<i32>,
    id: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    references: Option<Cow<'a, [Reference]>>,
    #[serde(flatten)]
    others: Map<String, Value>,
    schema: Cow<'a, str>,
    deleted: Option<bool>,
}

impl Record {
    pub(crate) fn parse(key: Key, value: &[u8]) -> serde_json::Result<Record> {
        Ok(match key {
            Key::Schema(subject, version) => {
                let fields: SchemaFields<'_> = serde_json::from_slice(value)?;
                let (id, is_deleted) = (fields.id, fields.deleted == Some(true));
                let definition = Arc::new(fields.into_definition()?);
                Record::Schema { subject, version, id, is_deleted, definition }
            }
            Key::Config(scope) => {
                let mut config: Box<Config> = serde_json::from_slice(value)?;
                config.unknown.remove("subject");
                Record::Config(scope, config)
            }
            Key::Mode(scope) => Record::Mode(scope, field(value, "mode")?),
            Key::DeleteSubject(subject) => Record::DeleteSubject(subject, field(value, "version")?),
            Key::ClearSubject(scope) => Record::ClearSubject(scope),
            Key::Context(context) => Record::Context(context),
            Key::HighestIds => Record::HighestIds(field(value, "highestIds")?),
            Key::Leap => Record::Leap(serde_json::from_slice(value)?),
        })
    }

    pub(crate) fn into_raw(self) -> Raw {
        let scoped = |scope: &str, mut value: Value| {
            if !scope.is_empty() {
                value["subject"] = scope.into();
            }
            value.to_string()
        };
        let (value, key) = match self {
            Record::Schema { subject, version, id, is_deleted, definition } => {
                let (format, references) = (definition.format, &*definition.references);
                let foreign = definition.foreign.as_deref().cloned();
                let fields = SchemaFields {
                    subject: Some(subject.as_str().into()),
                    version: Some(version),
                    id,
                    schema_type: (format != Format::Avro).then(|| format.name().into()),
                    references: (!references.is_empty()).then(|| references.into()),
                    others: foreign.unwrap_or_else(|| contract_fields(definition.contract())),
                    schema: Cow::Borrowed(&definition.text),
                    deleted: Some(is_deleted),
                };
                let value = serde_json::to_string(&fields).expect("a record is JSON");
                (value, Key::Schema(subject, version))
            }
            Record::Config(scope, config) => (scoped(&scope, json!(config)), Key::Config(scope)),
            Record::Mode(scope, mode) => (scoped(&scope, json!({"mode": mode})), Key::Mode(scope)),
            Record::DeleteSubject(subject, version) => {
                (scoped(&subject, json!({"version": version})), Key::DeleteSubject(subject))
            }
            Record::ClearSubject(scope) => (scoped(&scope, json!({})), Key::ClearSubject(scope)),
            Record::Context(name) => {
                (json!({"tenant": "default", "context": name}).to_string(), Key::Context(name))
            }
            Record::HighestIds(ids) => (json!({"highestIds": ids}).to_string(), Key::HighestIds),
            Record::Leap(leap) => (json!(leap).to_string(), Key::Leap),
        };
        Raw { key: key.to_bytes(), value: Some(value.into_bytes()) }
    }
}

impl SchemaFields<'_> {
    fn into_definition(self) -> serde_json::Result<Definition> {
        let name = self.schema_type.as_deref().unwrap_or("AVRO");
        let unknown = || serde::de::Error::custom(format!("unknown schemaType {name:.40}"));
        let format = Format::from_name(name).ok_or_else(unknown)?;
        let other = |name: &str| self.others.get(name).unwrap_or(&Value::Null);
        let contract = Contract {
            metadata: Deserialize::deserialize(other("metadata"))?,
            rule_set: Deserialize::deserialize(other("ruleSet"))?,
        };
        let references = self.references.as_deref().unwrap_or_default();
        let mut definition = Definition::new(format, &self.schema, references, contract);
        // Confluent stores the hash if it has encrypted sensitive properties.
        let md5 = other("md5").as_str().and_then(|md5| STANDARD.decode(md5).ok()?.try_into().ok());
        definition.guid = md5.unwrap_or(definition.guid);
        if self.others != contract_fields(definition.contract()) {
            definition.foreign = Some(Box::new(self.others));
        }
        Ok(definition)
    }
}

fn contract_fields(contract: &Contract) -> Map<String, Value> {
    let metadata = contract.metadata.iter().map(|value| ("metadata".to_owned(), json!(value)));
    let rule_set = contract.rule_set.iter().map(|value| ("ruleSet".to_owned(), json!(value)));
    metadata.chain(rule_set).collect()
}

/// What is wrong with a record's key or value, for the log. The error's own text may quote them.
pub(crate) fn fault(part: &str, error: &serde_json::Error) -> String {
    let what = if error.is_data() { "a field is missing or wrong" } else { "it is no JSON" };
    format!("invalid {part}: {what}")
}

/// One field of a record's value.
pub(crate) fn field<T: DeserializeOwned>(value: &[u8], name: &str) -> serde_json::Result<T> {
    let mut fields: Map<String, Value> = serde_json::from_slice(value)?;
    serde_json::from_value(fields.remove(name).unwrap_or_default())
}
