//! Turns keys and values into JSON, with the schemas that they name in a registry.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use corelog_core::record::Record;
use corelog_schema::Schema;
use corelog_schema::framing::{self, KEY_HEADER, SchemaId, VALUE_HEADER};
use serde::Serialize;

use super::path;
use crate::failure::Failure;
use crate::registry::{Part, Registry, RegistryFlag};

const HEADING: &str = "Schemas";
/// Schemas that are kept. One more empties the cache.
const CACHED: usize = 1000;
/// The same for the bytes of their texts.
const CACHED_BYTES: usize = 8 << 20;
/// How long the refusal of an id is remembered.
const REFUSAL_AGE: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(super) struct DecodeArguments {
    /// Print the value, the key or key,value as JSON, by the registered schema that each names.
    /// Filters see that JSON. A record that cannot be decoded is reported and skipped
    #[arg(long, value_name = "PARTS", value_enum, value_delimiter = ',', help_heading = HEADING)]
    decode: Vec<Part>,
    /// Print what cannot be decoded as it is stored, also if the registry fails or denies a schema.
    /// JSON then has the reason
    #[arg(long, requires = "decode", help_heading = HEADING)]
    lenient: bool,
    /// The registry's context in which the ids count
    #[arg(long, value_name = "NAME", requires = "decode", help_heading = HEADING)]
    schema_context: Option<String>,
    #[command(flatten)]
    registry: RegistryFlag,
}

/// The last header of this name, as Confluent's deserializers choose.
pub(crate) fn schema_header<'a>(record: &Record<'a>, name: &str) -> Option<&'a [u8]> {
    record.headers.filter(|(other, _)| *other == name.as_bytes()).last()?.1
}

/// The schema that has decoded a key or a value.
#[derive(Debug, Serialize)]
pub(super) struct SchemaName {
    id: Option<i32>,
    guid: Option<String>,
    /// Of the schema's text, if the registry has no GUIDs.
    #[serde(skip_serializing_if = "Option::is_none")]
    checksum: Option<i32>,
    /// Registries before Confluent 8 do not say.
    subject: Option<String>,
    version: Option<i32>,
    format: &'static str,
    /// Without `--lenient`: `produce` may also write the JSON itself.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    optional: bool,
}

/// A decoded key or value.
#[derive(Debug)]
pub(super) struct Value {
    json: String,
    /// The JSON without the names of Avro's branches, or a string without its quotes.
    bare: Option<String>,
    schema: Arc<SchemaName>,
    message: Option<String>,
}

impl Value {
    /// What `produce` needs to encode the JSON as it was stored.
    pub(super) fn origin(&self) -> impl Serialize {
        #[derive(Serialize)]
        struct Origin<'a> {
            #[serde(flatten)]
            schema: &'a SchemaName,
            #[serde(skip_serializing_if = "Option::is_none")]
            message: Option<&'a str>,
        }
        Origin { schema: &self.schema, message: self.message.as_deref() }
    }
}

/// What the registry has made of a key or a value.
#[derive(Debug, Default)]
pub(super) enum Decoded {
    /// Null, not wanted, or with `--lenient` without a schema id.
    #[default]
    Raw,
    Json(Value),
    /// With the reason.
    Failed(String),
}

impl Decoded {
    /// The other spelling that filters see, if there is one.
    pub(super) fn bare(&self) -> Option<&[u8]> {
        if let Decoded::Json(value) = self {
            value.bare.as_deref().map(str::as_bytes)
        } else {
            None
        }
    }

    /// The JSON, or else the `stored` bytes.
    pub(super) fn or<'a>(&'a self, stored: Option<&'a [u8]>) -> Option<&'a [u8]> {
        match self {
            Decoded::Json(value) => Some(value.json.as_bytes()),
            Decoded::Raw | Decoded::Failed(_) => stored,
        }
    }
}

type Found = Result<(Arc<dyn Schema>, Arc<SchemaName>), String>;

/// Decodes records.
pub(super) struct Decoder {
    parts: Vec<Part>,
    is_lenient: bool,
    /// The topic's name within its context.
    topic: String,
    registry: Registry,
    schemas: HashMap<(Part, SchemaId), (Found, Instant)>,
    cached_bytes: usize,
    /// Why the registry has failed, and when. It is not asked again for `REFUSAL_AGE`.
    outage: Option<(String, Instant)>,
}

impl DecodeArguments {
    /// `None` without `--decode`.
    pub(super) fn decoder(&self, topic: &str, bootstrap: &str) -> Result<Option<Decoder>, Failure> {
        if self.decode.is_empty() {
            return Ok(None);
        }
        let context = self.schema_context.as_deref().unwrap_or_default().trim_matches([':', '.']);
        Ok(Some(Decoder {
            parts: self.decode.clone(),
            is_lenient: self.lenient,
            topic: if context.is_empty() { topic.into() } else { format!(":.{context}:{topic}") },
            registry: Registry::new(&self.registry, Some(bootstrap))?,
            schemas: HashMap::new(),
            cached_bytes: 0,
            outage: None,
        }))
    }
}

impl Decoder {
    /// False if the record is certainly printed as stored. This keeps a scan of plain records fast.
    pub(super) fn concerns(&self, record: &Record<'_>) -> bool {
        let is_framed = |bytes: Option<&[u8]>| bytes.and_then(framing::split).is_some();
        let is_named = |name: &[u8]| [KEY_HEADER, VALUE_HEADER].map(str::as_bytes).contains(&name);
        !self.is_lenient || is_framed(record.key) || is_framed(record.value) || { record.headers }
            .any(|(name, _)| is_named(name))
    }

    /// The key and the value. The inner error is why the record is skipped.
    pub(super) fn decode(
        &mut self,
        record: &Record<'_>,
    ) -> Result<Result<[Decoded; 2], String>, Failure> {
        Ok(match [self.part(Part::Key, record)?, self.part(Part::Value, record)?] {
            [Decoded::Failed(why), _] | [_, Decoded::Failed(why)] if !self.is_lenient => Err(why),
            both => Ok(both),
        })
    }

    fn part(&mut self, part: Part, record: &Record<'_>) -> Result<Decoded, Failure> {
        let bytes = if part == Part::Key { record.key } else { record.value };
        let Some(bytes) = bytes.filter(|_| self.parts.contains(&part)) else {
            return Ok(Decoded::Raw);
        };
        let header = schema_header(record, part.header());
        let (id, rest) = match framing::split(header.unwrap_or(bytes)) {
            // A small big-endian number begins like id 0.
            None | Some((SchemaId::Id(..=0), _)) if self.is_lenient => return Ok(Decoded::Raw),
            None => return Ok(Decoded::Failed(format!("the {part} has no schema id"))),
            Some(framed) => framed,
        };
        let decoded = self.schema(part, id)?.and_then(|(schema, name)| {
            let payload = header.map_or(Cow::Borrowed(rest), |_| [rest, bytes].concat().into());
            let (json, bare) = schema.decode_plain(&payload).map_err(|error| error.to_string())?;
            let bare = path::string(bare.as_ref().unwrap_or(&json)).map(String::from).or(bare);
            Ok(Value { json, bare, schema: name, message: schema.message_name(&payload) })
        });
        Ok(match decoded {
            Ok(value) => Decoded::Json(value),
            Err(why) => Decoded::Failed(format!("the {part} cannot be decoded: {why}")),
        })
    }

    /// Fails only if the registry does, without `--lenient`. A denial may concern only this id.
    fn schema(&mut self, part: Part, id: SchemaId) -> Result<Found, Failure> {
        if let Some((found, since)) = self.schemas.get(&(part, id))
            && (found.is_ok() || since.elapsed() < REFUSAL_AGE)
        {
            return Ok(found.clone());
        }
        if let Some((why, _)) = self.outage.as_ref().filter(|it| it.1.elapsed() < REFUSAL_AGE) {
            return Ok(Err(why.clone()));
        }
        if self.schemas.len() >= CACHED || self.cached_bytes > CACHED_BYTES {
            self.schemas.clear();
            self.cached_bytes = 0;
        }
        let found = match self.load(part, id) {
            Ok(schema) => Ok(schema),
            Err(Failure::RegistryRefused(it)) if matches!(it.status, 403 | 404 | 422) => {
                Err(it.to_string())
            }
            Err(Failure::BadSchema(why)) => Err(why),
            Err(failure) if self.is_lenient => {
                self.outage = Some((failure.to_string(), Instant::now()));
                Err(failure.to_string())
            }
            Err(failure) => return Err(failure),
        };
        self.schemas.insert((part, id), (found.clone(), Instant::now()));
        Ok(found)
    }

    fn load(
        &mut self,
        part: Part,
        id: SchemaId,
    ) -> Result<(Arc<dyn Schema>, Arc<SchemaName>), Failure> {
        let version = self.registry.by_id(id, &format!("{}-{part}", self.topic))?;
        let schema = self.registry.parse(&version)?;
        self.cached_bytes += version.schema.len();
        let name = SchemaName {
            id: Some(version.id).filter(|id| *id > 0),
            checksum: version.guid.is_none().then(|| version.checksum()),
            guid: version.guid,
            subject: Some(version.subject).filter(|_| version.version > 0),
            version: Some(version.version).filter(|number| *number > 0),
            format: schema.format().name(),
            optional: !self.is_lenient,
        };
        Ok((schema, Arc::new(name)))
    }
}
