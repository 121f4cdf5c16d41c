//! Reads a stopped broker's copy of the cluster's metadata, for a quorum that has lost all others.

use corelog_core::id::LeaderEpoch;
use corelog_core::metadata::Image;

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
        directories.recover(|all, at, role| plan(settings, all, at, role, clock))?;
    recovered.plan_membership(membership::plan(settings, cluster, &directories, &[])?);
    let (first, shard) = (&directories.usable[0], &recovered.shards[0]);
    // Otherwise the next start would take this one for an interrupted recovery.
    let text = shard.membership.as_ref().expect("the membership is planned").stored.encode();
    membership::write(&first.layout, text.as_bytes()).context("writing to", first.path())?;
    Ok((Image::clone(&recovered.image), shard.metadata_epoch()))
}
