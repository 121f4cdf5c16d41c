//! `corelog schema register` and `corelog schema check`

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use super::arguments::{RegistryArguments, subject};
use super::file::FileFlags;
use super::meaning;
use super::submit::{add, look_up, test};
use super::tree::{self, TreeFlags};
use crate::cluster::print_verdict;
use crate::failure::Failure;
use crate::output::print;
use crate::progress;
use crate::registry::Name;

#[derive(Debug, Args)]
#[command(override_usage = "corelog schema register [OPTIONS] <SUBJECT> <FILE>\n       \
                            corelog schema register [OPTIONS] --dir <DIRECTORY>")]
pub(crate) struct RegisterArguments {
    /// TOPIC-value or TOPIC-key for a topic's records
    #[arg(value_parser = subject, required_unless_present = "dir", conflicts_with = "dir")]
    subject: Option<String>,
    #[command(flatten)]
    candidate: Candidate,
}

#[derive(Debug, Args)]
#[command(override_usage = "corelog schema check [OPTIONS] <SUBJECT[@VERSION]> <FILE>\n       \
                            corelog schema check [OPTIONS] --dir <DIRECTORY>")]
pub(crate) struct CheckArguments {
    /// Test against the versions that this subject's level names, or against one version
    #[arg(
        value_name = "SUBJECT[@VERSION]",
        required_unless_present = "dir",
        conflicts_with = "dir"
    )]
    name: Option<Name>,
    #[command(flatten)]
    candidate: Candidate,
}

#[derive(Debug, Args)]
struct Candidate {
    /// The schema, or - for standard input
    #[arg(required_unless_present = "dir")]
    file: Option<PathBuf>,
    #[command(flatten)]
    tree: TreeFlags,
    #[command(flatten)]
    flags: FileFlags,
    /// Normalize the schema, so that two spellings get one id
    #[arg(long)]
    normalize: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

impl Candidate {
    /// Without the flag, the subject's config decides.
    fn query(&self) -> &'static str {
        if self.normalize { "?normalize=true" } else { "" }
    }
}

pub(super) fn run(arguments: &RegisterArguments) -> Result<(), Failure> {
    let RegisterArguments { subject, candidate } = arguments;
    let (mut registry, query) = (candidate.registry.open()?, candidate.query());
    if let Some(subject) = subject.as_ref().filter(|subject| subject.trim() != *subject) {
        progress::warn(format_args!(
            "the subject `{subject}` begins or ends with a space, so no topic's serializer finds it"
        ));
    }
    let name = subject.clone().map(|subject| Name { subject, version: None });
    let root = name.as_ref().zip(candidate.file.as_deref());
    if let Some((name, file)) = root.filter(|_| !candidate.tree.has_include()) {
        let draft = candidate.flags.read(file, &name.subject, &mut registry)?;
        meaning::warn(&mut registry, &draft, None);
        // Whatever fails here is left to the registration.
        let before = registry.numbers(&draft.subject, false).unwrap_or_default();
        let mut added = add(&mut registry, &draft, query)?;
        added.existed = added.version.is_some_and(|version| before.contains(&version));
        return print(candidate.registry.output, &added);
    }
    let mut report = candidate.tree.test(&mut registry, root, &candidate.flags, query)?;
    tree::register(&mut registry, &mut report, query)?;
    let printed = print(candidate.registry.output, &report);
    let why = "nothing was registered, since a schema would be refused";
    if report.is_compatible { printed } else { Err(Failure::Declined(why.to_owned())) }
}

pub(super) fn check(arguments: &CheckArguments) -> Result<ExitCode, Failure> {
    let CheckArguments { name, candidate } = arguments;
    let (mut registry, query) = (candidate.registry.open()?, candidate.query());
    let root = name.as_ref().zip(candidate.file.as_deref());
    if let Some((name, file)) = root.filter(|_| !candidate.tree.has_include()) {
        let draft = candidate.flags.read(file, &name.subject, &mut registry)?;
        let mut verdict = test(&mut registry, &draft, name.version, query)?;
        verdict.version = match look_up(&mut registry, &draft, query) {
            // A registry may allow the check alone, and the verdict does not need the lookup.
            Err(Failure::RegistryRefused(it)) if it.status == 403 => None,
            known => known?.map(|known| known.version),
        };
        meaning::warn(&mut registry, &draft, name.version);
        return print_verdict(candidate.registry.output, &verdict, verdict.is_compatible);
    }
    let report = candidate.tree.test(&mut registry, root, &candidate.flags, query)?;
    print_verdict(candidate.registry.output, &report, report.is_compatible)
}
