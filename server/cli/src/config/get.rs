//! `corelog config get`

use std::fmt;

use clap::Args;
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
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Configs<'a> {
    #[serde(flatten)]
    resource: &'a Resource,
    configs: Vec<Config>,
}

pub(super) fn run(arguments: &GetArguments) -> Result<(), Failure> {
    let GetArguments { resource, keys, all, client } = arguments;
    let mut configs = connect(&client.bootstrap)?.configs(resource)?;
    if let Some(key) = keys.iter().find(|key| configs.iter().all(|config| config.name != **key)) {
        return Err(Failure::NoSetting { resource: resource.to_string(), name: key.clone() });
    }
    configs.retain(|config| match keys.is_empty() {
        true => *all || !config.is_default(),
        false => keys.contains(&config.name),
    });
    print(client.output, &Configs { resource, configs })
}

impl fmt::Display for Configs<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.configs.is_empty() {
            return write!(f, "nothing is set for {}", self.resource);
        }
        let lines: Vec<String> = self.configs.iter().map(Config::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}
