//! `corelog config get`

use std::fmt;

use clap::Args;
use corelog_client::blocking::ConfigDetails;
use serde::Serialize;

use crate::client::{ClientArguments, Config, Resource, connect};
use crate::failure::Failure;
use crate::output::print;

#[derive(Debug, Args)]
pub(crate) struct GetArguments {
    #[command(flatten)]
    resource: Resource,
    /// The settings to show [default: those that somebody has set]
    #[arg(value_name = "KEY")]
    keys: Vec<String>,
    /// Show those with their default value too
    #[arg(short, long, conflicts_with = "keys")]
    all: bool,
    /// Add each setting's meaning, and the value that it has if it is unset
    #[arg(long)]
    details: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Configs<'a, C> {
    #[serde(flatten)]
    resource: &'a Resource,
    configs: Vec<C>,
}

pub(super) fn run(arguments: &GetArguments) -> Result<(), Failure> {
    let (mut cluster, resource) = (connect(&arguments.client.bootstrap)?, &arguments.resource);
    match arguments.details {
        true => {
            show::<ConfigDetails>(arguments, cluster.config_details(resource)?, |one| &one.config)
        }
        false => show::<Config>(arguments, cluster.configs(resource)?, |one| one),
    }
}

fn show<C: fmt::Display + Serialize>(
    arguments: &GetArguments,
    mut configs: Vec<C>,
    config: fn(&C) -> &Config,
) -> Result<(), Failure> {
    let GetArguments { resource, keys, all, client, .. } = arguments;
    if let Some(key) = keys.iter().find(|key| configs.iter().all(|one| config(one).name != **key)) {
        return Err(Failure::NoSetting { resource: resource.to_string(), name: key.clone() });
    }
    configs.retain(|one| match keys.is_empty() {
        true => *all || !config(one).is_default(),
        false => keys.contains(&config(one).name),
    });
    print(client.output, &Configs { resource, configs })
}

impl<C: fmt::Display> fmt::Display for Configs<'_, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.configs.is_empty() {
            return write!(f, "nothing is set for {}", self.resource);
        }
        let lines: Vec<String> = self.configs.iter().map(C::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}
