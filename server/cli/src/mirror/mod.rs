//! `corelog mirror`. All state is in the cluster's configs, so an interrupted change continues
//! when it is run again.
//!
//! - `stored`, `topics`, `logs`, `ask`: the configs of mirrors and topics, log ends, and copiers
//! - `view`, `readiness`, `schedules`, `outcome`: decisions, without I/O
//! - the others: the commands

mod arguments;
mod ask;
mod logs;
mod stored;
pub(super) mod topics;
mod words;

mod outcome;
mod readiness;
mod schedules;
mod view;

mod adopt;
mod control;
mod create;
mod failover;
mod overtaken;
mod promote;
mod seal;
mod set_aside;
mod status;

#[cfg(test)]
mod tests;

use std::process::ExitCode;

use clap::Subcommand;
use corelog_config::mirror::State;

use crate::confirm::Unasked;
use crate::failure::Failure;
use arguments::{Limit, Sealing, Target};

#[derive(Debug, Subcommand)]
pub(super) enum MirrorCommand {
    /// Follow another cluster's topics and groups, with the same offsets; or update a mirror.
    Create(create::CreateArguments),
    /// Show the lag of mirrors, and what to do; exit code 10 if something does not follow.
    #[command(alias = "list")]
    Status(status::StatusArguments),
    /// Wait until the copy is complete, and make its topics writable.
    ///
    /// Stop the source's producers and consumers first: this command does not fence them.
    Promote(promote::PromoteArguments),
    /// Make the topics writable without the source, and print what may be lost.
    Failover(Sealing),
    /// Stop copying for now. The topics stay read-only.
    Pause(Target),
    /// Continue a paused mirror.
    Resume(Target),
    /// Limit the bandwidth of a mirror.
    Limit {
        #[command(flatten)]
        target: Target,
        /// Bytes per second for all nodes together, such as 50MiB, or `none`
        #[arg(value_name = "SIZE", help_heading = None)]
        limit: Limit,
    },
    /// Delete the settings and credentials of a mirror that has no mirrored topics.
    Delete {
        #[command(flatten)]
        _yes: Unasked,
        #[command(flatten)]
        target: Target,
    },
}

pub(super) fn run(command: &MirrorCommand) -> Result<ExitCode, Failure> {
    match command {
        MirrorCommand::Create(arguments) => create::run(arguments),
        MirrorCommand::Status(arguments) => status::run(arguments),
        MirrorCommand::Promote(arguments) => promote::run(arguments),
        MirrorCommand::Failover(arguments) => failover::run(arguments),
        MirrorCommand::Pause(target) => control::switch(target, State::Paused),
        MirrorCommand::Resume(target) => control::switch(target, State::Active),
        MirrorCommand::Limit { target, limit } => control::limit(target, *limit),
        MirrorCommand::Delete { target, .. } => control::delete(target),
    }
}
