//! `corelog schema show`

use std::fmt;
use std::io::{self, IsTerminal, Write};

use clap::{ArgGroup, Args};
use corelog_schema::framing::SchemaId;
use serde::Serialize;

use super::arguments::RegistryArguments;
use super::layout;
use crate::escape::{self, Escaped};
use crate::failure::Failure;
use crate::output::{self, print};
use crate::registry::{Name, Version, guid_bytes};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("which").args(["name", "id"]).required(true).multiple(true))]
pub(crate) struct ShowArguments {
    /// A subject's latest version, or another; with --id, the id's context, as :.NAME:
    #[arg(value_name = "SUBJECT[@VERSION]")]
    name: Option<Name>,
    /// The schema with this id or GUID
    #[arg(long, value_parser = id)]
    id: Option<SchemaId>,
    /// Print only the schema, as the registry stores it
    #[arg(long, conflicts_with = "output")]
    raw: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Serialize)]
struct Shown(Version);

fn id(text: &str) -> Result<SchemaId, &'static str> {
    let guid = guid_bytes(text).map(SchemaId::Guid);
    guid.or(text.parse().ok().map(SchemaId::Id)).ok_or("neither a number nor a GUID")
}

pub(super) fn run(arguments: &ShowArguments) -> Result<(), Failure> {
    let mut registry = arguments.registry.open()?;
    let name = arguments.name.as_ref();
    let (subject, number) = name.map_or(("", None), |name| (&name.subject, name.version));
    let version = match (arguments.id, number) {
        (Some(_), Some(_)) => return Err(Failure::Usage("give a version or --id".to_owned())),
        (Some(id), None) => registry.by_id(id, subject)?,
        (None, _) => registry.version(subject, number)?,
    };
    if !arguments.raw {
        return print(arguments.registry.output, &Shown(version));
    }
    let text = version.schema.strip_suffix('\n').unwrap_or(&version.schema);
    let text = if io::stdout().is_terminal() { escape::lines(text) } else { text.to_owned() };
    let mut out = output::stream();
    Ok(writeln!(out, "{text}").and_then(|()| out.flush())?)
}

impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version { subject, version, id, guid, schema_type, schema, deleted, .. } = &self.0;
        if *version > 0 {
            let state = if *deleted { " (deleted)" } else { "" };
            writeln!(f, "subject: {}\nversion: {version}{state}", Escaped(subject))?;
        }
        if *id != 0 {
            writeln!(f, "id: {id}")?;
        }
        if let Some(guid) = guid {
            writeln!(f, "guid: {}", Escaped(guid))?;
        }
        writeln!(f, "format: {}", Escaped(schema_type))?;
        write!(f, "{}\n{}", layout::attachments(&self.0), layout::schema(schema))
    }
}
