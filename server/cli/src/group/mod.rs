//! `corelog group`: a file for each command, with what it asks, what it finds and how that reads.
//! What several of them, or `describe` alone, must find out has files of its own:
//!
//! - [`members`]: a group and who is in it
//! - [`assignment`]: the bytes that members of classic groups are assigned with
//! - [`committed`]: how far a group has read
//! - [`uncommitted`]: where it has no offset
//! - [`unjoined`]: a name that no client has used yet
//! - [`rebalances`]: its last rebalances
//! - [`share`], [`streams`]: what only groups of these types have
//! - [`dead_letters`]: the records that a share group has given up
//! - [`dead_letter_topic`]: whether a topic would take them

mod assignment;
pub(crate) mod committed;
pub(crate) mod dead_letter_topic;
pub(crate) mod dead_letters;
mod members;
mod pace;
mod rebalances;
mod share;
mod streams;
mod uncommitted;
pub(crate) mod unjoined;

mod delete;
mod describe;
mod lag;
mod list;
mod redrive;
pub(crate) mod reset;
mod restore;

use clap::Subcommand;

use super::client::{ClientArguments, Cluster};
use super::confirm::Unasked;
use super::failure::Failure;

#[derive(Debug, Subcommand)]
pub(super) enum GroupCommand {
    /// List groups.
    List(list::ListArguments),
    /// Show a group's members, how far it has read and lags behind, and why it has rebalanced.
    ///
    /// A share group has the depth of its queues, their oldest records and their redeliveries, and
    /// a streams group its tasks.
    Describe {
        /// The group's name
        name: String,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Delete groups without members, with all that they have committed.
    Delete {
        /// The groups' names
        #[arg(required = true)]
        names: Vec<String>,
        #[command(flatten)]
        _yes: Unasked,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Set where a group without members is to go on reading a topic.
    Reset(reset::ResetArguments),
    /// Undo a reset or a deletion: give a group without members its earlier positions.
    Restore(restore::RestoreArguments),
    /// Send a share group's dead letters back to their topics.
    Redrive(redrive::RedriveArguments),
}

pub(super) fn run(command: GroupCommand) -> Result<(), Failure> {
    match command {
        GroupCommand::List(arguments) if arguments.lag => lag::run(&arguments),
        GroupCommand::List(arguments) => list::run(&arguments),
        GroupCommand::Describe { name, client } => describe::run(&name, &client),
        GroupCommand::Delete { names, client, .. } => delete::run(&names, &client),
        GroupCommand::Reset(arguments) => reset::run(&arguments),
        GroupCommand::Restore(arguments) => restore::run(arguments),
        GroupCommand::Redrive(arguments) => redrive::run(&arguments),
    }
}

/// The type of the group of this name, unless it is a share group or does not exist.
pub(crate) fn other_type(
    cluster: &mut Cluster,
    name: &str,
) -> Result<Option<&'static str>, Failure> {
    match members::find(cluster, name) {
        Err(Failure::NoGroup(_)) => {
            Ok(streams::find(cluster, name, &[])?.map(|_| streams::STREAMS))
        }
        found => found.map(|_| Some("consumer")),
    }
}

/// In place of what is not known, or not there.
const NOTHING: &str = "-";

fn word(text: Option<&str>) -> String {
    text.unwrap_or(NOTHING).to_owned()
}

fn number(number: Option<i64>) -> String {
    number.map_or(NOTHING.to_owned(), |number| number.to_string())
}

/// Nothing in place of the empty text, which stands for it in answers.
fn some(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}
