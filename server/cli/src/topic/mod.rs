//! `corelog topic`: a file for each command, with what it asks, what it finds and how that reads;
//! [`open`] is a part of `describe`.

mod alter;
mod cores;
pub(crate) mod create;
mod delete;
mod delete_records;
mod describe;
mod details;
mod directories;
mod grow;
mod history;
mod list;
mod move_replica;
mod open;
mod purge;
mod reclaim;
mod replicas;
mod restore;
mod retention;
mod sizes;
mod skip_damage;
mod unused;
mod usage;

use std::time::Duration;

use clap::Subcommand;

use super::client::ClientArguments;
use super::failure::Failure;

#[derive(Debug, Subcommand)]
pub(super) enum TopicCommand {
    /// Create a topic.
    Create(create::CreateArguments),
    /// List all topics, with their last write and last read.
    List {
        /// Add each topic's records, size, rates, and under-replicated and offline partitions
        #[arg(long)]
        details: bool,
        /// Only the topics that were certainly neither written nor read for so long, such as 30d
        #[arg(long, value_name = "TIME", value_parser = unused::parse_period)]
        unused: Option<Duration>,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Show a topic's partitions, how far they reach, and the settings that are not default.
    Describe {
        /// The topic's name
        name: String,
        /// Leave out the settings, which need the right DESCRIBE_CONFIGS
        #[arg(long)]
        no_configs: bool,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Show why a topic still has its oldest records, when they will go, and how compaction does.
    Retention {
        /// The topic's name
        name: String,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Change the settings or the replication factor of a topic.
    Alter(alter::AlterArguments),
    /// Give a topic more partitions.
    Grow(grow::GrowArguments),
    /// Move a replica to another data directory of its broker.
    Move(move_replica::MoveArguments),
    /// Delete the oldest records of a topic.
    DeleteRecords(delete_records::DeleteRecordsArguments),
    /// Drop the damaged records of a partition that no other replica has.
    SkipDamage(skip_damage::SkipDamageArguments),
    /// Make a tiered topic continue its remote log, after a conflict has stopped its uploads.
    Reclaim(reclaim::ReclaimArguments),
    /// Bring a topic back from the backup: a deleted one, or any as it was at some time.
    Restore(restore::RestoreArguments),
    /// Delete a topic with all its records.
    Delete(delete::DeleteArguments),
    /// Show what the backup can restore, from when to when, and of deleted topics too.
    History(history::HistoryArguments),
    /// Delete a topic's history from the object store for good, for erasure.
    Purge(purge::PurgeArguments),
}

pub(super) fn run(command: TopicCommand) -> Result<(), Failure> {
    match command {
        TopicCommand::Create(arguments) => create::run(&arguments),
        TopicCommand::List { details: false, unused, client } => list::run(unused, &client),
        TopicCommand::List { details: true, unused, client } => details::run(unused, &client),
        TopicCommand::Describe { name, no_configs, client } => {
            describe::run(&name, !no_configs, &client)
        }
        TopicCommand::Retention { name, client } => retention::run(&name, &client),
        TopicCommand::Alter(arguments) => alter::run(&arguments),
        TopicCommand::Grow(arguments) => grow::run(&arguments),
        TopicCommand::Move(arguments) => move_replica::run(&arguments),
        TopicCommand::DeleteRecords(arguments) => delete_records::run(&arguments),
        TopicCommand::Reclaim(arguments) => reclaim::run(&arguments),
        TopicCommand::Restore(arguments) => restore::run(arguments),
        TopicCommand::SkipDamage(arguments) => skip_damage::run(&arguments),
        TopicCommand::Delete(arguments) => delete::run(&arguments),
        TopicCommand::History(arguments) => history::run(&arguments),
        TopicCommand::Purge(arguments) => purge::run(&arguments),
    }
}

/// How long a broker may take to change a topic.
const TIMEOUT_MS: i32 = 20_000;
