//! Encodes keys and values from JSON, with a registered schema whose id they then carry.

use std::borrow::Cow;
use std::rc::Rc;

use clap::Args;
use corelog_schema::{Format, framing};
use serde::de::IgnoredAny;
use serde_json::Value;

use super::input::InputRecord;
use super::json::{ONE_LINE, Origin};
use super::versions::{Parsed, Versions};
use crate::failure::Failure;
use crate::registry::{Name, Part, Registry, RegistryFlag, guid_bytes};

const HEADING: &str = "Schemas";

#[derive(Debug, Args)]
pub(super) struct EncodeArguments {
    /// Read the value, the key or key,value as JSON, and encode each with a schema of TOPIC-value
    /// or TOPIC-key: the one that a line of --json names, or else the latest
    #[arg(long, value_name = "PARTS", value_enum, value_delimiter = ',', help_heading = HEADING)]
    encode: Vec<Part>,
    /// Encode the value with this schema
    #[arg(long, value_name = "SUBJECT[@VERSION]", help_heading = HEADING)]
    value_schema: Option<Name>,
    /// Encode the key with this schema
    #[arg(long, value_name = "SUBJECT[@VERSION]", help_heading = HEADING)]
    key_schema: Option<Name>,
    /// Encode the value as this Protobuf message [default: the line's, else the schema's first]
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    value_message: Option<String>,
    /// Encode the key as this Protobuf message [default: the line's, else the schema's first]
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    key_message: Option<String>,
    /// Name the schema by its GUID in a header, instead of by its id before the payload
    #[arg(long, help_heading = HEADING)]
    schema_header: bool,
    /// Take every string for an Avro decimal, duration or fixed UUID as its bytes, as Avro's JSON
    /// encoding does: "5" at scale 2 is then 0.53
    #[arg(long, help_heading = HEADING)]
    avro_json: bool,
    #[command(flatten)]
    registry: RegistryFlag,
}

/// Encodes one part of each record.
pub(super) struct Encoder {
    part: Part,
    /// The version that a flag names, or the latest.
    chosen: Parsed,
    /// For copied records, unless a flag names the schema.
    versions: Option<Versions>,
    message: Option<String>,
    has_header: bool,
    is_avro_json: bool,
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
            let flags = [(self.schema_header, "--schema-header"), (self.avro_json, "--avro-json")];
            if let Some((_, flag)) = flags.iter().find(|(is_given, _)| *is_given) {
                let why = format!("{flag} needs --encode, --key-schema or --value-schema");
                return Err(Failure::Usage(why));
            }
        }
        let mut encoders = Vec::new();
        for (part, name, message) in parts {
            let mut registry = Registry::new(&self.registry, Some(bootstrap))?;
            let of_topic = format!("{topic}-{part}");
            let version = match name {
                Some(Name { subject, version }) => registry.version(subject, *version)?,
                None => registry.version(&of_topic, None)?,
            };
            let schema = registry.parse(&version)?;
            let versions = name.is_none().then(|| Versions::new(registry, of_topic, &version));
            let encoder = Encoder {
                part,
                chosen: Parsed { schema, version },
                versions,
                message: message.clone(),
                has_header: self.schema_header,
                is_avro_json: self.avro_json,
            };
            if let Some(why) = encoder.obstacle(&encoder.chosen) {
                return Err(Failure::BadSchema(format!("{} {why}", encoder.chosen.version)));
            }
            encoders.push(encoder);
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
    /// Why no record can be written with a version.
    fn obstacle(&self, Parsed { version, schema }: &Parsed) -> Option<String> {
        if self.message.is_some() && schema.format() != Format::Protobuf {
            return Some(format!("is no Protobuf schema; leave out --{}-message", self.part));
        }
        if self.has_header && version.guid.as_deref().and_then(guid_bytes).is_none() {
            return Some("has no GUID in this registry; leave out --schema-header".to_owned());
        }
        let rule = version.rule_set.as_ref().and_then(writers_rule)?;
        Some(format!("has the rule {rule}, and Corelog runs no rules; use Confluent's serializer"))
    }

    /// A null stays null. The error is the rest of a sentence that begins with the line.
    pub(super) fn encode(&mut self, record: &mut InputRecord<'_>) -> Result<(), String> {
        let part = self.part;
        let origin = record.decoded.extract_if(.., |it| it.0 == part).next().map(|it| it.1);
        // Such a header of a copied record would override the new id.
        record.headers.retain(|(name, _)| name != part.header());
        let Some(origin) = origin else { return self.write(&self.chosen, None, record) };
        let message = origin.message.as_deref();
        match self.earlier(&origin).map_err(|failure| format!("cannot be encoded: {failure}"))? {
            Some(earlier) if self.write(&earlier, message, record).is_ok() => Ok(()),
            // The JSON may have been edited to fit the latest version.
            _ => self.write(&self.chosen, message, record),
        }
    }

    /// The version before the latest that a copied record names.
    fn earlier(&mut self, origin: &Origin) -> Result<Option<Rc<Parsed>>, Failure> {
        let Some(versions) = self.versions.as_mut() else { return Ok(None) };
        Ok(versions.find(origin)?.filter(|parsed| self.obstacle(parsed).is_none()))
    }

    /// The message for a copied record. Another schema may have it in another package.
    fn namesake(&self, Parsed { version, schema }: &Parsed, name: &str) -> Result<String, String> {
        let (part, simple) = (self.part, name.rsplit('.').next().unwrap_or(name));
        schema.find_message(name).or_else(|_| schema.find_message(simple)).map_err(|_| {
            format!(
                "cannot be encoded: {version} has no message `{name}`; --{part}-message chooses \
                 another"
            )
        })
    }

    /// Leaves a refused record as it was. `copied` is the message that the line names.
    fn write(
        &self,
        parsed: &Parsed,
        copied: Option<&str>,
        record: &mut InputRecord<'_>,
    ) -> Result<(), String> {
        let (part, Parsed { version, schema }) = (self.part, parsed);
        let bytes = if part == Part::Key { &mut record.key } else { &mut record.value };
        let Some(bytes) = bytes else { return Ok(()) };
        let json = str::from_utf8(bytes).map_err(|_| format!("has a {part} that is not UTF-8"))?;
        let is_protobuf = schema.format() == Format::Protobuf;
        let copied = copied.filter(|_| is_protobuf);
        let message = self.message.clone().map(Ok);
        let message = message.or_else(|| copied.map(|it| self.namesake(parsed, it))).transpose()?;
        let guid = version.guid.as_deref().filter(|_| self.has_header).and_then(guid_bytes);
        let mut out = if guid.is_some() { Vec::new() } else { framing::prefix(version.id).into() };
        let encoded = match self.is_avro_json {
            true => schema.encode_literal(json, message.as_deref(), &mut out),
            false => schema.encode_plain(json, message.as_deref(), &mut out),
        };
        encoded.map_err(|error| match serde_json::from_str::<IgnoredAny>(json) {
            Err(syntax) if syntax.is_eof() && json.trim_start().starts_with(['{', '[']) => {
                format!("has a {part} whose JSON ends early; {ONE_LINE}")
            }
            _ => format!("has a {part} that does not match {version}: {error}"),
        })?;
        if let Some(guid) = &guid {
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
