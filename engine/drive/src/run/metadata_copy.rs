//! Reads a stopped broker's copy of the cluster's metadata, for a quorum that has lost all others.

use corelog_core::id::LeaderEpoch;
use corelog_core::metadata::Image;
use corelog_core::metadata::registration::{RunState, StoredRegistration};

use crate::clock::Clock;
use crate::error::{IoContext, RunError};
use crate::run::plan;
use crate::settings::Settings;
use crate::storage::directories::DataDirectories;
use crate::storage::membership;

/// Recovers the directories as a start does. Returns the metadata and their last record's epoch.
///
/// # Errors
/// As for a start.
///
/// # Panics
/// If the settings are a single node's.
pub fn metadata_copy(settings: &Settings) -> Result<(Image, LeaderEpoch), RunError> {
    let cluster = settings.limits.cluster.as_ref().expect("the settings are a cluster's");
    let (mut directories, clock) = (DataDirectories::open(settings)?, Clock::start());
    let mut recovered =
        directories.recover(settings, |all, at, role| plan(settings, all, at, role, clock))?;
    let facts = membership::plan(settings, cluster, &directories, &[])?;
    let previous = facts.stored.as_deref().and_then(StoredRegistration::decode);
    recovered.plan_membership(facts);
    let (first, shard) = (&directories.usable[0], &recovered.shards[0]);
    let mut stored = shard.membership.as_ref().expect("the membership is planned").stored.clone();
    // No shard runs, so a clean stop stays one. A recovery with doubts has dropped the epoch.
    if previous.is_some_and(|previous| previous.state == RunState::Stopped) {
        stored.state = RunState::Stopped;
    }
    // Otherwise the next start would take this one for an interrupted recovery.
    let text = stored.encode();
    membership::write(&first.layout, text.as_bytes()).context("writing to", first.path())?;
    Ok((Image::clone(&recovered.image), shard.metadata_epoch()))
}
