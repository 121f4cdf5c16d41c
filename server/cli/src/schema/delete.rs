//! `corelog schema delete`

use std::fmt;

use clap::Args;
use serde::Serialize;
use serde_json::Value;

use super::arguments::{RegistryArguments, subject};
use crate::confirm::confirm;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::print;
use crate::progress;
use crate::registry::{Name, encoded, found};

#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    /// All versions of a subject, or one: SUBJECT@3, SUBJECT@latest
    #[arg(value_name = "SUBJECT[@VERSION]", value_parser = subject)]
    name: String,
    /// Remove the schemas, after which their records cannot be decoded. Otherwise they only leave
    /// the subject, and their ids still work
    #[arg(long)]
    permanent: bool,
    /// Delete permanently without asking
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Serialize)]
struct Deleted {
    subject: String,
    versions: Vec<i32>,
    permanent: bool,
}

pub(super) fn run(arguments: &DeleteArguments) -> Result<(), Failure> {
    let DeleteArguments { name, permanent, yes, .. } = arguments;
    let Name { subject, version } =
        name.parse().map_err(|why| Failure::Usage(format!("`{name}`: {why}")))?;
    let mut registry = arguments.registry.open()?;
    let mut path = format!("/subjects/{}", encoded(&subject));
    let mut versions = registry.numbers(&subject, true)?;
    // `latest` becomes a number, so that a repeated request deletes nothing else.
    if subject != *name {
        let number = registry.version(&subject, version)?.version;
        (path, versions) = (format!("{path}/versions/{number}"), [number].into());
    }
    let live = found(registry.numbers(&subject, false))?.unwrap_or_default();
    let has_live = !versions.is_disjoint(&live);
    versions.retain(|number| *permanent || live.contains(number));
    if versions.is_empty() {
        let why = format!("`{name}` is soft-deleted already; --permanent removes it");
        return Err(Failure::Declined(why));
    }
    let deleted = Deleted { subject, versions: Vec::from_iter(versions), permanent: *permanent };
    if *permanent && !yes {
        progress::stop();
        let object = format!("{} permanently", deleted.object());
        confirm(arguments.registry.output, "delete", &object)?;
    }
    // A request that is repeated after a lost response finds nothing.
    if has_live {
        found(registry.delete::<Value>(&path))?;
    }
    if *permanent {
        found(registry.delete::<Value>(&format!("{path}?permanent=true"))).map_err(|failure| {
            Failure::Declined(format!("`{name}` is only soft-deleted: {failure}"))
        })?;
    }
    print(arguments.registry.output, &deleted)
}

impl Deleted {
    fn object(&self) -> String {
        let numbers = Vec::from_iter(self.versions.iter().map(i32::to_string)).join(", ");
        let noun = if self.versions.len() == 1 { "version" } else { "versions" };
        format!("{noun} {numbers} of `{}`", Escaped(&self.subject))
    }
}

impl fmt::Display for Deleted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.permanent { "permanently deleted" } else { "soft-deleted" };
        write!(f, "{verb} {}", self.object())
    }
}
