//! `corelog config set`

use std::fmt;

use clap::Args;
use serde::Serialize;

use crate::client::{Changes, ClientArguments, Cluster, Resource};
use crate::failure::Failure;
use crate::output::print;
use crate::separator::pair;

#[derive(Debug, Args)]
pub(crate) struct SetArguments {
    #[command(flatten)]
    resource: Resource,
    /// The settings that it is to have; sizes and times may have a unit, such as 1GiB or 7d
    #[arg(value_name = "KEY=VALUE", value_parser = pair, required_unless_present = "unset")]
    set: Vec<(String, String)>,
    /// A setting that it is to have no longer; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Have the broker check the changes, and make none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Altered<'a> {
    #[serde(flatten)]
    resource: &'a Resource,
    #[serde(flatten)]
    changes: Changes,
    dry_run: bool,
}

pub(super) fn run(arguments: &SetArguments) -> Result<(), Failure> {
    let SetArguments { resource, set, unset, dry_run, client } = arguments;
    let changes = Changes::new(set, unset)?;
    Cluster::connect(&client.bootstrap)?.alter_configs(resource, &changes, *dry_run)?;
    let changes = changes.hiding_secrets();
    print(client.output, &Altered { resource, changes, dry_run: *dry_run })
}

impl fmt::Display for Altered<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let done = if self.dry_run { "would alter" } else { "altered" };
        write!(f, "{done} {}", self.resource)?;
        self.changes.set.iter().try_for_each(|setting| write!(f, "\n{setting}"))?;
        self.changes.unset.iter().try_for_each(|name| write!(f, "\n{name} is not set"))
    }
}
