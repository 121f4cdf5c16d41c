//! `corelog schema list`

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use clap::Args;
use serde::{Deserialize, Serialize};

use super::arguments::{RegistryArguments, subject};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{Table, print};
use crate::registry::{Registry, Version, encoded};

/// Subjects in one response with their schemas, and as many as fit if each has a megabyte.
const DETAILS_PAGE: usize = 1000;
const LARGE_DETAILS_PAGE: usize = 8;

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
    /// Add the format, the number and the id of each subject's latest version
    #[arg(long, conflicts_with = "subject")]
    details: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Serialize)]
struct Subjects(Vec<Subject>);

#[derive(Serialize)]
struct Subject {
    subject: String,
    deleted: bool,
    /// With `--details`, unless the subject is deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    latest: Option<Latest>,
}

#[derive(Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
struct Latest {
    #[serde(skip_serializing)]
    subject: String,
    version: i32,
    id: i32,
    #[serde(default = "crate::registry::avro")]
    schema_type: String,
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
    let mut latest = match arguments.details {
        true => latest_versions(&mut registry, prefix)?,
        false => BTreeMap::new(),
    };
    let subjects = all.into_iter().map(|subject| Subject {
        deleted: !live.contains(&subject),
        latest: latest.remove(&subject),
        subject,
    });
    print(output, &Subjects(subjects.collect()))
}

/// By subject.
fn latest_versions(
    registry: &mut Registry,
    prefix: Option<&str>,
) -> Result<BTreeMap<String, Latest>, Failure> {
    let path =
        format!("/schemas?latestOnly=true&subjectPrefix={}", encoded(prefix.unwrap_or(":*:")));
    let all: BTreeSet<Latest> = match registry.list_by(&path, DETAILS_PAGE) {
        Err(Failure::RegistryRefused(_)) => registry.list_by(&path, LARGE_DETAILS_PAGE)?,
        listed => listed?,
    };
    Ok(all.into_iter().map(|one| (one.subject.clone(), one)).collect())
}

impl fmt::Display for Subjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.iter().any(|it| it.latest.is_some()) {
            let head = ["SUBJECT", "FORMAT", "VERSION", "ID"].map(str::to_owned);
            let row = |it: &Subject| match &it.latest {
                Some(Latest { version, id, schema_type, .. }) => {
                    vec![
                        it.subject.clone(),
                        schema_type.clone(),
                        version.to_string(),
                        id.to_string(),
                    ]
                }
                None => vec![it.subject.clone(), if it.deleted { "(deleted)" } else { "-" }.into()],
            };
            return Table([head.into()].into_iter().chain(self.0.iter().map(row)).collect()).fmt(f);
        }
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
