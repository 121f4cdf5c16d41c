//! `corelog schema compare`: what clients would notice after a switch from another registry.

mod report;
mod settings;
mod versions;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use super::arguments::{RegistryArguments, subject};
use super::snapshot::{Snapshot, all_versions};
use crate::cluster::print_verdict;
use crate::failure::Failure;
use crate::registry::{Registry, found};
use report::Report;

#[derive(Debug, Args)]
pub(crate) struct CompareArguments {
    /// The old registry [default: schema.registry.url in the file of --old-config]
    #[arg(long, value_name = "URL", required_unless_present = "old_config")]
    old: Option<String>,
    /// A client.properties with the old registry's login and TLS. The other flags apply only to
    /// the new registry
    #[arg(long, value_name = "FILE")]
    old_config: Option<PathBuf>,
    /// Also compare the config and mode of this subject or context, which has no schema and so is
    /// in no list; may be repeated
    #[arg(long, value_name = "SUBJECT", value_parser = subject)]
    also: Vec<String>,
    #[command(flatten)]
    registry: RegistryArguments,
}

/// One of the two registries, with its contents.
struct Side {
    registry: Registry,
    snapshot: Snapshot,
    /// As `:.NAME:`, without the default context.
    contexts: BTreeSet<String>,
}

impl Side {
    fn read(mut registry: Registry, scopes: BTreeSet<String>) -> Result<Side, Failure> {
        let snapshot = ask(&mut registry, |it| Snapshot::read_with(it, scopes, all_versions))?;
        let names: Option<Vec<String>> = ask(&mut registry, |it| found(it.get("/contexts")))?;
        let names = names.into_iter().flatten().filter(|name| name != ".");
        Ok(Side { registry, snapshot, contexts: names.map(|name| format!(":{name}:")).collect() })
    }
}

/// Names the registry in a refusal.
fn ask<T>(
    registry: &mut Registry,
    request: impl FnOnce(&mut Registry) -> Result<T, Failure>,
) -> Result<T, Failure> {
    request(registry).map_err(|failure| match failure {
        Failure::RegistryRefused(_) | Failure::Declined(_) => {
            Failure::Registry { url: registry.url(), why: failure.to_string() }
        }
        other => other,
    })
}

pub(super) fn run(arguments: &CompareArguments) -> Result<ExitCode, Failure> {
    let CompareArguments { old, old_config, also, registry } = arguments;
    let (old, new) = (Registry::old(old.as_deref(), old_config.clone())?, registry.open()?);
    if old.url() == new.url() {
        let why = format!("both registries are {}; name the new one with --registry", new.url());
        return Err(Failure::Usage(why));
    }
    let mut old = Side::read(old, BTreeSet::from_iter(also.clone()))?;
    let scopes = old.snapshot.scopes().into_iter().chain(also.clone());
    let mut new = Side::read(new, scopes.collect())?;
    let mut differences = settings::compare(&mut old, &mut new)?;
    differences.extend(versions::compare(&mut old, &mut new)?);
    let report = Report {
        old: old.registry.url(),
        new: new.registry.url(),
        subjects: old.snapshot.subjects().len(),
        versions: old.snapshot.versions.len(),
        is_same: differences.is_empty(),
        differences,
    };
    print_verdict(registry.output, &report, report.is_same)
}
