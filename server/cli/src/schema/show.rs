//! `corelog schema show`

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, IsTerminal, Write};

use clap::{ArgGroup, Args};
use corelog_schema::framing::SchemaId;
use serde::{Deserialize, Serialize};

use super::arguments::RegistryArguments;
use super::layout;
use crate::escape::{self, Escaped};
use crate::failure::Failure;
use crate::output::{self, print};
use crate::registry::{Name, Registry, Version, context, encoded, found, guid_bytes};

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
    /// Add the versions that refer to this one, and in JSON the schema in lines
    #[arg(long, conflicts_with_all = ["raw", "id"])]
    details: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Serialize)]
struct Shown {
    #[serde(flatten)]
    version: Version,
    #[serde(flatten)]
    details: Option<Details>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Details {
    indented: String,
    /// The subjects of `references`, with their contexts.
    targets: Vec<Place>,
    referenced_by: BTreeSet<Place>,
}

#[derive(Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    subject: String,
    version: i32,
}

impl Details {
    fn of(version: &Version, registry: &mut Registry) -> Result<Details, Failure> {
        let (subject, number) = (encoded(&version.subject), version.version);
        let path = format!("/subjects/{subject}/versions/{number}/referencedby?deleted=false");
        let ids: BTreeSet<i32> = found(registry.list(&path))?.unwrap_or_default();
        let (scope, mut referenced_by) = (encoded(context(&version.subject)), BTreeSet::new());
        for id in ids {
            let places =
                registry.list::<Place>(&format!("/schemas/ids/{id}/versions?subject={scope}"));
            for place in found(places)?.unwrap_or_default() {
                // The id of a referrer in another context means another schema in this one.
                let other = registry.version(&place.subject, Some(place.version))?;
                if other.targets().any(|it| it.0 == version.subject && it.1 == number) {
                    referenced_by.insert(place);
                }
            }
        }
        let targets = version.targets().map(|(subject, version)| Place { subject, version });
        let indented = layout::schema(&version.schema);
        Ok(Details { indented, targets: targets.collect(), referenced_by })
    }
}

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
        let details =
            arguments.details.then(|| Details::of(&version, &mut registry)).transpose()?;
        return print(arguments.registry.output, &Shown { version, details });
    }
    let text = version.schema.strip_suffix('\n').unwrap_or(&version.schema);
    let text = if io::stdout().is_terminal() { escape::lines(text) } else { text.to_owned() };
    let mut out = output::stream();
    Ok(writeln!(out, "{text}").and_then(|()| out.flush())?)
}

impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version { subject, version, id, guid, schema_type, schema, deleted, .. } =
            &self.version;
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
        for Place { subject, version } in self.details.iter().flat_map(|it| &it.referenced_by) {
            writeln!(f, "referenced by: {}@{version}", Escaped(subject))?;
        }
        write!(f, "{}\n{}", layout::attachments(&self.version), layout::schema(schema))
    }
}
