//! `corelog queue`: a topic, the share group of the same name, and that group's dead-letter topic.
//!
//! - [`retries`]: how often a failed job is tried, and after which pauses
//! - [`plan`]: what a queue still lacks, and what contradicts it

mod create;
mod plan;
mod retries;

use clap::Subcommand;

use super::failure::Failure;

#[derive(Debug, Subcommand)]
pub(super) enum QueueCommand {
    /// Create a topic, the configs of the share group of the same name, and its dead-letter topic.
    ///
    /// The group reads committed jobs from the topic's start. By default a failed job is tried
    /// again for more than ten minutes before it becomes a dead letter. The command adds only what
    /// is missing, so it can be repeated. It changes nothing if what exists has other settings.
    Create(create::CreateArguments),
}

pub(super) fn run(command: &QueueCommand) -> Result<(), Failure> {
    match command {
        QueueCommand::Create(arguments) => create::run(arguments),
    }
}
