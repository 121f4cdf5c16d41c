//! Turns keys and values into JSON, with the schemas that they name in a registry.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use corelog_core::record::Record;
use corelog_schema::framing::{self, SchemaId};
use corelog_schema::{JsonStyle, Schema};

use super::printer::Print;
use crate::failure::Failure;
use crate::output::counted;
use crate::progress;
use crate::registry::{Part, Registry, RegistryFlag};

const HEADING: &str = "Schemas";
/// Schemas that are kept. One more empties the cache.
const CACHED: usize = 1000;
/// How long the refusal of an id is remembered.
const REFUSAL_AGE: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(super) struct DecodeArguments {
    /// Print the value, the key or key,value as JSON, by the registered schema that each names.
    /// Filters see that JSON. A record that cannot be decoded is reported and skipped
    #[arg(long, value_name = "PARTS", value_enum, value_delimiter = ',', help_heading = HEADING)]
    decode: Vec<Part>,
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

type Found = Result<Arc<dyn Schema>, String>;

/// Decodes records for another printer.
pub(super) struct Decoder<P> {
    printer: P,
    parts: Vec<Part>,
    /// The topic's name within its context.
    topic: String,
    registry: Registry,
    schemas: HashMap<(Part, SchemaId), (Found, Instant)>,
    skipped: usize,
}

impl DecodeArguments {
    pub(super) fn is_wanted(&self) -> bool {
        !self.decode.is_empty()
    }

    pub(super) fn decoder<P>(
        &self,
        printer: P,
        topic: &str,
        bootstrap: &str,
    ) -> Result<Decoder<P>, Failure> {
        let context = self.schema_context.as_deref().unwrap_or_default().trim_matches([':', '.']);
        Ok(Decoder {
            printer,
            parts: self.decode.clone(),
            topic: if context.is_empty() { topic.into() } else { format!(":.{context}:{topic}") },
            registry: Registry::new(&self.registry, Some(bootstrap))?,
            schemas: HashMap::new(),
            skipped: 0,
        })
    }
}

impl<P> Decoder<P> {
    /// A failure if a record was skipped.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        match self.skipped {
            0 => Ok(()),
            count => Err(Failure::BadSchema(format!(
                "{} could not be decoded; without --decode, -f '%v{{hex}}\\n' shows the bytes",
                counted(count, "record")
            ))),
        }
    }

    /// `None` for a part that is null or not wanted. The inner error is the record's fault.
    fn json(
        &mut self,
        part: Part,
        record: &Record<'_>,
    ) -> Result<Result<Option<String>, String>, Failure> {
        let bytes = if part == Part::Key { record.key } else { record.value };
        let Some(bytes) = bytes.filter(|_| self.parts.contains(&part)) else { return Ok(Ok(None)) };
        let header = schema_header(record, part.header());
        let Some((id, rest)) = framing::split(header.unwrap_or(bytes)) else {
            return Ok(Err(format!("the {part} has no schema id")));
        };
        let decoded = self.schema(part, id)?.and_then(|schema| {
            let decoded = match header {
                Some(_) => schema.decode(&[rest, bytes].concat(), JsonStyle::Plain),
                None => schema.decode(rest, JsonStyle::Plain),
            };
            decoded.map_err(|error| error.to_string())
        });
        Ok(decoded.map(Some).map_err(|why| format!("the {part} cannot be decoded: {why}")))
    }

    /// Fails only if the registry does. A denial may concern only this id.
    fn schema(&mut self, part: Part, id: SchemaId) -> Result<Found, Failure> {
        if let Some((found, since)) = self.schemas.get(&(part, id))
            && (found.is_ok() || since.elapsed() < REFUSAL_AGE)
        {
            return Ok(found.clone());
        }
        let version = self.registry.by_id(id, &format!("{}-{part}", self.topic));
        let found = match version.and_then(|version| self.registry.parse(&version)) {
            Ok(schema) => Ok(schema),
            Err(Failure::RegistryRefused(it)) if matches!(it.status, 403 | 404 | 422) => {
                Err(it.to_string())
            }
            Err(Failure::BadSchema(why)) => Err(why),
            Err(failure) => return Err(failure),
        };
        if self.schemas.len() >= CACHED {
            self.schemas.clear();
        }
        self.schemas.insert((part, id), (found.clone(), Instant::now()));
        Ok(found)
    }
}

impl<P: Print> Print for Decoder<P> {
    fn record(&mut self, partition: i32, record: &Record<'_>) -> Result<bool, Failure> {
        match (self.json(Part::Key, record)?, self.json(Part::Value, record)?) {
            (Ok(key), Ok(value)) => {
                let key = key.as_deref().map(str::as_bytes).or(record.key);
                let value = value.as_deref().map(str::as_bytes).or(record.value);
                self.printer.record(partition, &Record { key, value, ..*record })
            }
            (Err(why), _) | (_, Err(why)) => {
                self.skipped += 1;
                self.printer.flush()?;
                progress::note(format_args!("skipped {partition}:{}: {why}", record.offset));
                Ok(false)
            }
        }
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.printer.flush()
    }

    fn counts(&self) -> String {
        self.printer.counts()
    }
}
