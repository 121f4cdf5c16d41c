//! Topics and their placement, configs, quotas and features in a cluster. The deciders are the
//! single node's; these modules add the rules that need several brokers.
//!
//! - `placement`: the replicas of new partitions
//! - `configs`: the configs that the controller itself reads
//! - `features`: the levels that all nodes support
//! - `levels`: the level that Corelog's own features need
//! - `throttle`: the throttle that a dead command has left
//! - `tiering`: the brokers' commands for tiered storage

mod adoption;
mod configs;
mod features;
mod levels;
mod placement;
mod throttle;
mod tiering;

#[cfg(test)]
mod tests;

use crate::id::Timestamp;
use crate::metadata::batch::RECORD_OVERHEAD;
use crate::metadata::command::{MAX_RECORDS, Mode};
use crate::metadata::security::{CredentialChange, SecurityCommand, SecurityRefusal};
use crate::metadata::{
    Command, Outcome, Record, Refusal, changes, create, delete, grow, quotas, security,
};
use crate::quorum::draft::Draft;

pub(crate) use configs::adopt_min_isr;
use features::VoterFeatures;
pub use features::{controller_features, enable_elr};
pub(crate) use features::{in_use, min_isr_record};
pub use levels::{check_brokers, needed_level, raises_level};
use placement::ClusterPlacer;
pub(crate) use throttle::remove_temporary_throttle;

/// Bytes of the largest batch that a Java broker reads from the metadata log.
pub const MAX_BATCH_BYTES: usize = 8 << 20;

/// Bytes of a batch's header.
const BATCH_OVERHEAD: usize = 61;

const OWN_CREDENTIAL: &str = "the request deletes the credential with which the active controller \
    logs in to controllers; first restart the nodes, one by one, with another user";

/// Decides an operator's command, as the only voter. Its records are one batch if the draft is new.
///
/// # Errors
///
/// The whole command is refused, and nothing is written.
///
/// # Panics
///
/// The command is one that only a single node gives itself.
pub fn decide(draft: &mut Draft<'_>, command: &Command) -> Result<Outcome, Refusal> {
    decide_among(draft, command, &[])
}

/// The same with other voters, whose features matter when a level changes.
pub(crate) fn decide_among(
    draft: &mut Draft<'_>,
    command: &Command,
    voters: &VoterFeatures<'_>,
) -> Result<Outcome, Refusal> {
    let (mut records, outcome) = records(draft, command, voters)?;
    if !records.is_empty() || levels::asks_for_history(command) {
        records.splice(..0, levels::raise(draft.image(), command, voters)?);
    }
    check_size(&records)?;
    if command.mode() == Mode::Apply {
        draft.write_together(records);
    }
    Ok(outcome)
}

/// Removes some expired delegation tokens. Returns whether there were any.
pub(crate) fn remove_expired_tokens(draft: &mut Draft<'_>, now: Timestamp) -> bool {
    let (records, _) = security::decide(draft.image(), &SecurityCommand::RemoveExpiredTokens(now));
    let has_any = !records.is_empty();
    draft.write_together(records);
    has_any
}

/// Removes some changes from the list that are beyond its retention. Returns whether there were
/// any.
pub(crate) fn expire_changes(draft: &mut Draft<'_>, now: Timestamp) -> bool {
    let records = changes::expire(draft.image(), now);
    let has_any = !records.is_empty();
    draft.write_together(records);
    has_any
}

/// Stores this controller's decoy key, unless the metadata have one.
pub(crate) fn add_decoy_key(draft: &mut Draft<'_>) {
    let key = draft.settings().decoy_key.as_ref();
    if let Some(record) = key.and_then(|key| draft.image().first_decoy_key(key)) {
        draft.write(record);
    }
}

fn records(
    draft: &Draft<'_>,
    command: &Command,
    voters: &VoterFeatures<'_>,
) -> Result<(Vec<Record>, Outcome), Refusal> {
    let image = draft.image();
    let placer = || ClusterPlacer::new(image).limited_by(draft.fitness()).guided_by(draft.rooms());
    Ok(match command {
        Command::CreateTopics(command) => {
            let (records, results) = create::decide(&mut placer(), image, command)?;
            (records, Outcome::Topics(results))
        }
        Command::DeleteTopics(topics) => {
            let (records, results) = delete::decide(image, topics);
            (records, Outcome::Deleted(results))
        }
        Command::CreatePartitions(command) => {
            let (records, results) = grow::decide(&mut placer(), image, command);
            (records, Outcome::Grown(results))
        }
        Command::AlterConfigs(command) => {
            let (records, results) = configs::decide(draft, command);
            (records, Outcome::Altered(results))
        }
        Command::AlterQuotas(command) => {
            let (records, results) = quotas::decide(image, command);
            (records, Outcome::Altered(results))
        }
        Command::UpdateFeatures(updates, _) => {
            let (records, result) = features::decide(draft, updates, voters);
            (records, Outcome::Features(result))
        }
        Command::Security(command) if deletes_own_credential(draft, command) => {
            (Vec::new(), Outcome::Security(Err(SecurityRefusal::Credential(OWN_CREDENTIAL))))
        }
        Command::Security(command) => {
            let (records, result) = security::decide(image, command);
            (records, Outcome::Security(result))
        }
        Command::Tiering(command) => {
            let (records, result) = tiering::decide(&mut placer(), image, command);
            (records, Outcome::Tiering(result))
        }
        Command::AssignDirectories(_)
        | Command::AllocateProducerIds { .. }
        | Command::RegisterBroker(_)
        | Command::By(..)
        | Command::ExpireChanges(_)
        | Command::ElectLeaders(_) => panic!("{command:?} is not an operator's command"),
    })
}

/// The other voters would close this leader's sessions, and no quorum could add the user again.
fn deletes_own_credential(draft: &Draft<'_>, command: &SecurityCommand) -> bool {
    let SecurityCommand::AlterCredentials(changes) = command else { return false };
    let own = draft.settings().own_credential.as_ref().map(|(user, mechanism)| (user, mechanism));
    changes.iter().any(|change| match change {
        CredentialChange::Delete(user, mechanism) => own == Some((user, mechanism)),
        CredentialChange::Set(_) => false,
    })
}

fn check_size(records: &[Record]) -> Result<(), Refusal> {
    if records.len() > MAX_RECORDS {
        return Err(Refusal::RecordsPerCommand(MAX_RECORDS));
    }
    let mut bytes = BATCH_OVERHEAD;
    for record in records {
        bytes += RECORD_OVERHEAD + record.encode().len();
        if bytes > MAX_BATCH_BYTES {
            return Err(Refusal::BytesPerCommand(MAX_BATCH_BYTES));
        }
    }
    Ok(())
}
