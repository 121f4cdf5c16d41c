//! `corelog schema ddl`: a topic as a table of Flink SQL.
//!
//! - `sample`: how the newest records are encoded
//! - `connector`: the options with which Flink reaches the brokers and the registry
//! - `avro`: what Flink's Avro format needs
//! - `registered`: what Corelog's format for schemas needs
//! - `table`: the statements

mod avro;
mod connector;
mod registered;
mod sample;
mod table;

use std::fmt;

use clap::Args;
use corelog_client::ClientSettings;
use corelog_schema::Format;
use corelog_schema::column::{Column, ColumnType};
use corelog_schema::framing::SchemaId;
use serde::Serialize;

use crate::client::{ClientArguments, Cluster, Topic, connect};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::print;
use crate::progress;
use crate::registry::{Name, Registry, RegistryFlag, Version, found};
use connector::Options;
use sample::Sample;
use table::{Key, Table, Values};

/// Keeps keys, headers, timestamps and tombstones.
const COPY: &str = "corelog consume TOPIC --decode value -o json | corelog produce COPY --json";

#[derive(Debug, Args)]
pub(crate) struct DdlArguments {
    /// The topics [default: all whose names do not start with _]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// The schema of the values [default: the latest of TOPIC-value, unless the records are plain
    /// JSON]
    #[arg(long, value_name = "SUBJECT[@VERSION]", requires = "topics")]
    value_schema: Option<Name>,
    /// Use the format of scripts/sql also for Avro that Flink's own format reads exactly
    #[arg(long)]
    registry_format: bool,
    /// Also decode keys, JSON's arrays and maps, and Avro's unions and finer timestamps
    #[arg(long, requires = "registry_format")]
    full_types: bool,
    /// The Protobuf message of the table, which skips other messages [default: those of the
    /// records, else the first]
    #[arg(long, value_name = "NAME", requires_all = ["registry_format", "topics"])]
    value_message: Option<String>,
    /// Give this topic's table one row for each key, which a tombstone deletes; may be repeated
    #[arg(long, value_name = "TOPIC")]
    upsert: Vec<String>,
    /// How many of the newest records to look at
    #[arg(long, value_name = "N", default_value_t = 1000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    sample: u64,
    /// End each query at the present end of the topic, instead of waiting for more records
    #[arg(long)]
    bounded: bool,
    /// Include this command's passwords and keys, so that Flink logs in as the command does
    #[arg(long)]
    with_secrets: bool,
    #[command(flatten)]
    registry: RegistryFlag,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Serialize)]
struct Tables(Vec<Described>);

#[derive(Serialize)]
struct Described {
    topic: String,
    /// Flink's format of the values.
    format: Option<&'static str>,
    ddl: Option<String>,
    /// Why the topic has no table.
    problem: Option<String>,
}

/// The values of one table.
struct Layout {
    /// A sentence on where the columns come from.
    source: String,
    values: Values,
    columns: Vec<Column>,
    /// What follows `TOPIC$` in the table's name, if the topic has several tables.
    suffix: Option<String>,
}

fn refused(why: &dyn fmt::Display) -> Failure {
    Failure::BadSchema(format!("{why}; copy the topic as JSON: `{COPY}`"))
}

pub(super) fn run(arguments: &DdlArguments) -> Result<(), Failure> {
    let (settings, bootstrap) = (ClientSettings::current(), &arguments.client.bootstrap);
    let options = connector::kafka(settings, bootstrap, arguments.bounded, arguments.with_secrets);
    let mut describer = Describer {
        arguments,
        options: options.map_err(Failure::Usage)?,
        registry: Registry::new(&arguments.registry, Some(bootstrap))?,
        cluster: connect(bootstrap)?,
    };
    let mut tables = Vec::new();
    for name in &arguments.topics {
        let topic = describer.cluster.topic(name)?;
        tables.push(describer.describe(topic).map_err(|failure| match failure {
            Failure::BadSchema(why) => Failure::BadSchema(format!("`{name}` has no table: {why}")),
            other => other,
        })?);
    }
    let all = if arguments.topics.is_empty() { describer.cluster.topics()? } else { Vec::new() };
    for topic in all.into_iter().filter(|topic| !topic.internal && !topic.name.starts_with('_')) {
        let name = topic.name.clone();
        tables.push(describer.describe(topic).unwrap_or_else(|failure| {
            progress::warn(format_args!("`{name}` has no table: {failure}"));
            Described { topic: name, format: None, ddl: None, problem: Some(failure.to_string()) }
        }));
    }
    if let Some(name) = arguments.upsert.iter().find(|it| tables.iter().all(|t| t.topic != **it)) {
        return Err(Failure::Usage(format!(
            "--upsert names `{name}`, which is none of the topics"
        )));
    }
    print(arguments.client.output, &Tables(tables))
}

struct Describer<'a> {
    arguments: &'a DdlArguments,
    options: Options,
    registry: Registry,
    cluster: Cluster,
}

impl Describer<'_> {
    fn describe(&mut self, topic: Topic) -> Result<Described, Failure> {
        let name = topic.name.clone();
        let sample = Sample::read(&mut self.cluster, topic, self.arguments.sample)?;
        let layouts = match self.schema(&name, &sample)? {
            Some(version) => match self.with_flinks_format(&version, &sample)? {
                Some(layout) => vec![layout],
                None => self.layouts(&name, &version, &sample)?,
            },
            None => vec![sample.inferred()],
        };
        let is_upsert = self.arguments.upsert.contains(&name);
        let decoded =
            if self.arguments.full_types { self.decoded_key(&name, &sample)? } else { None };
        let text = is_upsert.then_some(Key { kind: ColumnType::String, registry: None });
        let key = decoded.or_else(|| sample.key()).or(text);
        let (topic, key, options) = (name.as_str(), key.as_ref(), &self.options);
        let is_bounded = self.arguments.bounded;
        let table =
            |layout| Table { topic, key, is_upsert, is_bounded, layout, options }.statement();
        let ddl = Some(Vec::from_iter(layouts.iter().map(table)).join("\n"));
        let format = layouts.first().map(|layout| layout.values.format());
        Ok(Described { topic: name, format, ddl, problem: None })
    }

    /// `None` if the records name no schema, and the user does not either.
    fn schema(&mut self, topic: &str, sample: &Sample) -> Result<Option<Version>, Failure> {
        if let Some(Name { subject, version }) = &self.arguments.value_schema {
            return self.registry.version(subject, *version).map(Some);
        }
        if sample.id.is_none() && sample.unframed > 0 {
            return Ok(None);
        }
        let subject = format!("{topic}-value");
        match (found(self.registry.version(&subject, None))?, sample.id) {
            (Some(latest), _) => Ok(Some(latest)),
            // Binary values may start like an id by chance.
            (None, Some(id)) => found(self.registry.by_id(id, &subject)),
            (None, None) => Err(Failure::BadSchema(format!(
                "it has no record, and there is no subject `{subject}`; produce a record, or \
                 register a schema"
            ))),
        }
    }

    /// `None` unless `avro-confluent` reads every value of the topic exactly.
    fn with_flinks_format(
        &mut self,
        version: &Version,
        sample: &Sample,
    ) -> Result<Option<Layout>, Failure> {
        let has_plain_ids = !sample.has_header
            && sample.unframed == 0
            && !matches!(sample.id, Some(SchemaId::Guid(_)));
        let is_avro = version.schema_type == Format::Avro.name();
        if self.arguments.registry_format || !is_avro || !has_plain_ids {
            return Ok(None);
        }
        let schema = self.registry.parse(version)?;
        let columns = schema.columns().map_err(|error| refused(&error))?;
        let is_record = columns.iter().any(|column| !column.name.is_empty());
        let is_exact = !avro::has_unit(&*schema);
        let (true, Ok(reader)) = (is_record && is_exact, avro::reader_schema(&*schema, &columns))
        else {
            return Ok(None);
        };
        let login = self.arguments.with_secrets.then(|| self.registry.login()).flatten();
        let properties = ClientSettings::current().properties();
        let options = connector::registry(&self.registry.url(), login, properties);
        let values = Values::Avro { options, reader };
        Ok(Some(Layout { source: format!("From {version}."), values, columns, suffix: None }))
    }
}

impl fmt::Display for Tables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |table: &Described| match &table.ddl {
            Some(ddl) => ddl.clone(),
            None => format!("-- `{}` has no table.", Escaped(&table.topic)),
        };
        write!(f, "{}", Vec::from_iter(self.0.iter().map(text)).join("\n\n"))
    }
}
