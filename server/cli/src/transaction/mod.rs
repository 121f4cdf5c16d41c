//! `corelog transaction`: a file for each command, with what it asks, what it finds and how that
//! reads.

mod abort;
mod describe;
mod details;
mod hanging;
mod list;

use clap::Subcommand;

pub(crate) use self::list::milliseconds;
use super::client::ClientArguments;
use super::failure::Failure;

#[derive(Debug, Subcommand)]
pub(super) enum TransactionCommand {
    /// List transactional ids with their states.
    List(list::ListArguments),
    /// Show the last transactions of transactional ids: state, producer, age and partitions.
    Describe {
        /// The transactional ids
        #[arg(required = true)]
        ids: Vec<String>,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// List transactions that are open in a partition, while no coordinator knows of them.
    FindHanging(hanging::HangingArguments),
    /// Abort an open transaction, by its id, or by its place where its coordinator has lost it.
    Abort(abort::AbortArguments),
}

pub(super) fn run(command: TransactionCommand) -> Result<(), Failure> {
    match command {
        TransactionCommand::List(arguments) => list::run(&arguments),
        TransactionCommand::Describe { ids, client } => describe::run(&ids, &client),
        TransactionCommand::FindHanging(arguments) => hanging::run(&arguments),
        TransactionCommand::Abort(arguments) => abort::run(&arguments),
    }
}
