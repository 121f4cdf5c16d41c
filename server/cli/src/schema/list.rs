//! `corelog schema list`

use std::collections::BTreeSet;
use std::fmt;

use clap::Args;
use serde::Serialize;

use super::arguments::{RegistryArguments, subject};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{Table, print};
use crate::registry::{Version, encoded};

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// List the versions of this subject
    #[arg(value_parser = subject)]
    subject: Option<String>,
    /// Only subjects that start with this; :.NAME: is a context [default: all contexts]
    #[arg(long, value_name = "TEXT", conflicts_with = "subject")]
    prefix: Option<String>,
    /// Include what is soft-deleted
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Serialize)]
struct Subjects(Vec<Subject>);

#[derive(Serialize)]
struct Subject {
    subject: String,
    deleted: bool,
}

#[derive(Serialize)]
struct Versions(Vec<Version>);

pub(super) fn run(arguments: &ListArguments) -> Result<(), Failure> {
    let (mut registry, output) = (arguments.registry.open()?, arguments.registry.output);
    if let Some(subject) = &arguments.subject {
        return print(output, &Versions(registry.versions(subject, arguments.deleted)?));
    }
    let prefix = arguments.prefix.as_deref();
    let filter = prefix.map(|it| format!("&subjectPrefix={}", encoded(it))).unwrap_or_default();
    let live: BTreeSet<String> = registry.list(&format!("/subjects?deleted=false{filter}"))?;
    let mut all = match arguments.deleted {
        true => registry.list(&format!("/subjects?deleted=true{filter}"))?,
        false => live.clone(),
    };
    // Not every registry knows the parameter.
    all.retain(|name| prefix.is_none_or(|it| it.starts_with(':') || name.starts_with(it)));
    let subjects = all.into_iter().map(|it| Subject { deleted: !live.contains(&it), subject: it });
    print(output, &Subjects(subjects.collect()))
}

impl fmt::Display for Subjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = |it: &Subject| {
            format!("{}{}", Escaped(&it.subject), if it.deleted { "  (deleted)" } else { "" })
        };
        match self.0.is_empty() {
            true => write!(f, "no subjects"),
            false => write!(f, "{}", Vec::from_iter(self.0.iter().map(line)).join("\n")),
        }
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head = ["VERSION", "ID", "FORMAT", "STATE", "REFERENCES"].map(str::to_owned);
        let row = |it: &Version| {
            let targets = it.targets().map(|(subject, number)| format!("{subject}@{number}"));
            vec![
                it.version.to_string(),
                it.id.to_string(),
                it.schema_type.clone(),
                if it.deleted { "deleted" } else { "live" }.to_owned(),
                Vec::from_iter(targets).join(" "),
            ]
        };
        Table([head.into()].into_iter().chain(self.0.iter().map(row)).collect()).fmt(f)
    }
}
