//! `schema register` and `schema check` for files with their imports. Every schema is tested
//! before the first one is registered.
//!
//! - `files`: the files of the include path
//! - `graph`: their subjects, and the order of their imports
//! - `trial`: what the registry would do with each schema
//! - `predict`: that verdict for a schema whose imports the registry does not have yet
//! - `report`: the output

mod files;
mod graph;
mod predict;
mod report;
mod trial;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use corelog_schema::Format;
use serde_json::{Value, json};

use super::file::{FileFlags, bad_file};
use super::settings::effective;
use super::submit::add;
use crate::failure::Failure;
use crate::output::counted;
use crate::registry::{Name, Registry, context, encoded, within};
use crate::{embedded, progress};
use files::{Files, Source};
use graph::Graph;
pub(super) use report::Report;
use report::State;
use trial::{PENDING, Trial};

#[derive(Debug, Args)]
pub(super) struct TreeFlags {
    /// A directory with imported .proto files, or with the .avsc files of named types, which are
    /// registered or tested too; may be repeated
    #[arg(short = 'I', long, value_name = "DIRECTORY")]
    include: Vec<PathBuf>,
    /// All .proto and .avsc files below this directory. A file's subject is its import path, or its
    /// Avro full name
    #[arg(long, value_name = "DIRECTORY", conflicts_with_all = ["file", "format"])]
    dir: Option<PathBuf>,
    /// Another subject for a file of --dir, as in orders-value=order.proto; may be repeated
    #[arg(long = "subject", value_name = "SUBJECT=FILE", value_parser = assignment)]
    #[arg(requires = "dir", conflicts_with = "file")]
    subjects: Vec<(String, PathBuf)>,
    /// The context of the subjects of --dir, such as .staging
    #[arg(long, value_name = "NAME", value_parser = prefix)]
    #[arg(requires = "dir", conflicts_with = "file")]
    context: Option<String>,
}

fn assignment(text: &str) -> Result<(String, PathBuf), &'static str> {
    let parts = text.split_once('=').filter(|(one, other)| !one.is_empty() && !other.is_empty());
    match parts.ok_or("write SUBJECT=FILE")? {
        (subject, _) if subject.starts_with(":.") => Err("name the context with --context"),
        (subject, file) => Ok((subject.to_owned(), file.into())),
    }
}

/// What precedes the subjects of a context.
fn prefix(text: &str) -> Result<String, &'static str> {
    match text.trim_matches(':') {
        "." => Ok(String::new()),
        name if name.is_empty() || name.contains(':') => Err("write a name such as .staging"),
        name => Ok(format!(":.{}:", name.strip_prefix('.').unwrap_or(name))),
    }
}

impl TreeFlags {
    pub(super) fn has_include(&self) -> bool {
        !self.include.is_empty()
    }

    /// Tests `root` or else the directory, and changes nothing.
    pub(super) fn test(
        &self,
        registry: &mut Registry,
        root: Option<(&Name, &Path)>,
        flags: &FileFlags,
        query: &'static str,
    ) -> Result<Report, Failure> {
        assert!(embedded::current().is_none(), "the console takes no flag with a directory");
        let files = Files::new(&self.include, self.dir.as_deref())?;
        let own = root.map(|(name, _)| context(&name.subject));
        let context = own.or(self.context.as_deref()).unwrap_or_default();
        let roots = match root {
            Some((name, path)) => {
                let (format, text) = flags.text(path)?;
                if format == Format::Json {
                    let why = "is a JSON Schema; in place of --include, give each --reference";
                    return Err(bad_file(path, why));
                }
                let source = Source::new(path, String::new(), format, text)?;
                vec![(within("", &name.subject), source)]
            }
            None => self.roots(&files, context)?,
        };
        let stated = flags.stated(context, registry)?;
        let nodes = Graph::new(files, context, stated).order(roots)?;
        let (mut trial, count) = (Trial::new(registry, query), nodes.len());
        for (index, node) in nodes.into_iter().enumerate() {
            progress::set(format_args!("testing schema {} of {count}", index + 1));
            // The root follows all its imports.
            let only = root.filter(|_| index + 1 == count).and_then(|(name, _)| name.version);
            trial.add(&node, only)?;
        }
        Ok(trial.report())
    }

    /// The files of the directory, with their subjects.
    fn roots(&self, files: &Files, context: &str) -> Result<Vec<(String, Source)>, Failure> {
        let directory = self.dir.as_deref().expect("clap demands a file or a directory");
        let (all, mut roots) = (files.below(directory)?, Vec::new());
        if all.is_empty() {
            return Err(bad_file(directory, "has no .proto or .avsc file"));
        }
        for (subject, file) in &self.subjects {
            let find = |path: &Path| all.iter().find(|source| source.path == path);
            let why = || format!("is no .proto or .avsc file below {}", directory.display());
            let source = find(&directory.join(file)).or_else(|| find(file)).or_else(|| {
                let real = file.canonicalize().ok()?;
                all.iter().find(|source| source.path.canonicalize().is_ok_and(|it| it == real))
            });
            let source = source.ok_or_else(|| bad_file(file, why()))?;
            roots.push((within(context, subject), source.clone()));
        }
        for source in all {
            if !roots[..self.subjects.len()].iter().any(|(_, named)| named.path == source.path) {
                roots.push((within(context, &source.name), source));
            }
        }
        Ok(roots)
    }
}

/// Registers the new and changed schemas, unless one of them would be refused.
pub(super) fn register(
    registry: &mut Registry,
    report: &mut Report,
    query: &str,
) -> Result<(), Failure> {
    if !report.is_compatible {
        return Ok(());
    }
    let mut due = Vec::from_iter(report.schemas.iter_mut().filter(|it| it.state.is_due()));
    let count = due.len();
    // A refusal of the first schema leaves nothing behind.
    for entry in due.iter_mut().skip(1) {
        if let Some(why) = obstacle(registry, &entry.subject)? {
            (entry.state, entry.reasons, report.is_compatible) = (State::Refused, vec![why], false);
        }
    }
    if !report.is_compatible {
        return Ok(());
    }
    let mut numbers = BTreeMap::new();
    for (index, entry) in due.into_iter().enumerate() {
        progress::set(format_args!("registering schema {} of {count}", index + 1));
        for reference in entry.draft.references.iter_mut().filter(|it| it.version == PENDING) {
            reference.version = numbers[&within(&entry.subject, &reference.subject)];
        }
        let added = add(registry, &entry.draft, query).inspect_err(|_| {
            progress::note(format_args!(
                "stopped at {}, with {index} of {} registered; the same command registers the rest",
                entry.file,
                counted(count, "schema")
            ));
        })?;
        let latest = || registry.version(&entry.subject, None).map(|it| it.version);
        let number = added.version.map_or_else(latest, Ok)?;
        numbers.insert(entry.subject.clone(), number);
        (entry.state, entry.version, entry.id) = (State::Registered, Some(number), Some(added.id));
    }
    Ok(())
}

/// Why this user cannot register any schema under the subject.
fn obstacle(registry: &mut Registry, subject: &str) -> Result<Option<String>, Failure> {
    const INVALID_SUBJECT: u32 = 42208;
    progress::set(format_args!("asking for the mode and the right of {subject}"));
    // Other registries show modes only to administrators.
    let mode = effective(registry, "mode", subject).unwrap_or_default();
    if let Some(mode) = mode["mode"].as_str().filter(|mode| *mode != "READWRITE") {
        return Ok(Some(format!("The mode is {mode}; `corelog schema mode` sets the mode")));
    }
    // The API cannot ask for a right, but a registry checks the right before it refuses this text.
    let path = format!("/subjects/{}/versions", encoded(subject));
    match registry.post::<Value>(&path, &json!({"schema": "{"})) {
        Err(Failure::RegistryRefused(it)) => {
            Ok((it.status == 403 || it.code == INVALID_SUBJECT).then_some(it.message))
        }
        other => other.map(|_| None),
    }
}
