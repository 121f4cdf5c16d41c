//! The flags of every command that talks to a registry and to no broker.

use clap::Args;
use corelog_client::SecurityFlags;

use crate::failure::Failure;
use crate::output::OutputFormat;
use crate::registry::{Registry, RegistryFlag};

#[derive(Debug, Args)]
pub(super) struct RegistryArguments {
    #[command(flatten)]
    registry: RegistryFlag,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    pub(super) output: OutputFormat,
    // Installed for the whole process before the command runs.
    #[command(flatten)]
    _security: SecurityFlags,
}

impl RegistryArguments {
    pub(super) fn open(&self) -> Result<Registry, Failure> {
        Registry::new(&self.registry, None)
    }
}

/// An empty name, as of an unset shell variable, would mean the whole registry.
pub(super) fn subject(text: &str) -> Result<String, &'static str> {
    if text.is_empty() { Err("the subject is empty") } else { Ok(text.to_owned()) }
}
