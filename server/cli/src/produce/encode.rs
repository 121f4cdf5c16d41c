//! Encodes keys and values from JSON, with a registered schema whose id they then carry.

use std::borrow::Cow;
use std::sync::Arc;

use clap::Args;
use corelog_schema::{Format, Schema, framing};
use serde_json::Value;

use super::input::InputRecord;
use crate::failure::Failure;
use crate::registry::{Name, Part, Registry, RegistryFlag, Version, guid_bytes};

const HEADING: &str = "Schemas";

#[derive(Debug, Args)]
pub(super) struct EncodeArguments {
    /// Read the value, the key or key,value as JSON, and encode each with the latest schema of
    /// TOPIC-value or TOPIC-key
    #[arg(long, value_name = "PARTS", value_enum, value_delimiter = ',', help_heading = HEADING)]
    encode: Vec<Part>,
    /// Encode the value with this schema
    #[arg(long, value_name = "SUBJECT[@VERSION]", help_heading = HEADING)]
    value_schema: Option<Name>,
    /// Encode the key with this schema
    #[arg(long, value_name = "SUBJECT[@VERSION]", help_heading = HEADING)]
    key_schema: Option<Name>,
    /// Encode the value as this Protobuf message [default: the schema's first]
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    value_message: Option<String>,
    /// Encode the key as this Protobuf message [default: the schema's first]
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    key_message: Option<String>,
    /// Name the schema by its GUID in a header, instead of by its id before the payload
    #[arg(long, help_heading = HEADING)]
    schema_header: bool,
    #[command(flatten)]
    registry: RegistryFlag,
}

/// Encodes one part of each record.
pub(super) struct Encoder {
    part: Part,
    version: Version,
    schema: Arc<dyn Schema>,
    message: Option<String>,
    /// Set if a header names the schema.
    guid: Option<[u8; 16]>,
}

impl EncodeArguments {
    /// None without the flags, and then the registry is not asked.
    pub(super) fn encoders(&self, topic: &str, bootstrap: &str) -> Result<Vec<Encoder>, Failure> {
        let mut parts = vec![
            (Part::Key, &self.key_schema, &self.key_message),
            (Part::Value, &self.value_schema, &self.value_message),
        ];
        parts.retain(|(part, name, message)| {
            self.encode.contains(part) || name.is_some() || message.is_some()
        });
        if parts.is_empty() {
            let why = "--schema-header needs --encode, --key-schema or --value-schema";
            return if self.schema_header { Err(Failure::Usage(why.into())) } else { Ok(vec![]) };
        }
        let (mut registry, mut encoders) =
            (Registry::new(&self.registry, Some(bootstrap))?, vec![]);
        for (part, name, message) in parts {
            let version = match name {
                Some(Name { subject, version }) => registry.version(subject, *version)?,
                None => registry.version(&format!("{topic}-{part}"), None)?,
            };
            let (schema, message) = (registry.parse(&version)?, message.clone());
            let guid = version.guid.as_deref().and_then(guid_bytes).filter(|_| self.schema_header);
            let why = if message.is_some() && schema.format() != Format::Protobuf {
                format!("is no Protobuf schema; leave out --{part}-message")
            } else if self.schema_header && guid.is_none() {
                "has no GUID in this registry; leave out --schema-header".to_owned()
            } else if let Some(rule) = version.rule_set.as_ref().and_then(writers_rule) {
                format!(
                    "has the rule {rule}, and Corelog runs no rules; use Confluent's serializer"
                )
            } else {
                encoders.push(Encoder { part, version, schema, message, guid });
                continue;
            };
            return Err(Failure::BadSchema(format!("{version} {why}")));
        }
        Ok(encoders)
    }
}

/// The name of a rule that a writer must run. It may encrypt a field.
fn writers_rule(rule_set: &Value) -> Option<&Value> {
    let rules = ["domainRules", "encodingRules"].map(|list| rule_set[list].as_array());
    let mut rules = rules.into_iter().flatten().flatten();
    rules.find(|rule| rule["disabled"] != true && rule["mode"] != "READ").map(|rule| &rule["name"])
}

impl Encoder {
    /// A null stays null. The error is the rest of a sentence that begins with the line.
    pub(super) fn encode(&self, record: &mut InputRecord<'_>) -> Result<(), String> {
        let Encoder { part, version, .. } = self;
        record.decoded.retain(|other| other != part);
        // Such a header of a copied record would override the new id.
        record.headers.retain(|(name, _)| name != part.header());
        let bytes = if *part == Part::Key { &mut record.key } else { &mut record.value };
        let Some(bytes) = bytes else { return Ok(()) };
        let json = str::from_utf8(bytes).map_err(|_| format!("has a {part} that is not UTF-8"))?;
        let mut out =
            if self.guid.is_some() { Vec::new() } else { framing::prefix(version.id).into() };
        self.schema
            .encode(json, self.message.as_deref(), &mut out)
            .map_err(|error| format!("has a {part} that does not match {version}: {error}"))?;
        if let Some(guid) = &self.guid {
            let is_protobuf = self.schema.format() == Format::Protobuf;
            let indexes = out.drain(..if is_protobuf { indexes_len(&out) } else { 0 });
            let header = [1].into_iter().chain(*guid).chain(indexes).collect();
            record.headers.push((part.header().to_owned(), Some(Cow::Owned(header))));
        }
        *bytes = Cow::Owned(out);
        Ok(())
    }
}

/// The bytes of the message indexes before a Protobuf payload: a count and as many zigzag varints.
fn indexes_len(encoded: &[u8]) -> usize {
    let mut varints = encoded.split_inclusive(|byte| *byte < 0x80);
    let count = varints.next().unwrap_or_default();
    let zigzag = count.iter().rev().fold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f));
    count.len() + varints.take(zigzag / 2).map(<[u8]>::len).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn message_indexes_end_before_the_payload() {
        for (encoded, expected) in [(&[0, 8, 1][..], 1), (&[2, 2, 8], 2), (&[4, 0x80, 1, 0, 8], 4)]
        {
            assert_eq!(indexes_len(encoded), expected, "{encoded:?}");
        }
    }

    #[test]
    fn only_enabled_rules_of_writers_count() {
        for (rules, counts) in [
            (json!({"domainRules": [{"name": "r", "mode": "WRITEREAD"}]}), true),
            (json!({"encodingRules": [{"name": "r", "mode": "WRITE"}]}), true),
            (json!({"domainRules": [{"name": "r", "mode": "WRITE", "disabled": true}]}), false),
            (json!({"domainRules": [{"name": "r", "mode": "READ"}]}), false),
            (json!({"migrationRules": [{"name": "r", "mode": "UPGRADE"}]}), false),
        ] {
            assert_eq!(writers_rule(&rules).is_some(), counts, "{rules}");
        }
    }
}
