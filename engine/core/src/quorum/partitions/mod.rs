//! Leaders, ISRs, eligible leader replicas and reassignments. These functions write only partition
//! records; the caller checks broker epochs and writes the records about brokers.

use std::collections::BTreeSet;

use crate::id::TopicPartition;
use crate::io::peer::{CommittedIsr, IsrChange, PeerError};
use crate::metadata::Image;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::quorum::draft::Draft;
use crate::quorum::request::{Election, Reassignments, Refused};
use crate::quorum::settings::DRAINED_NODES;

/// The feature of eligible leader replicas (KIP-966).
pub const ELR_VERSION: &str = "eligible.leader.replicas.version";

/// The nodes that lead, and get new replicas, only where no other broker can.
#[must_use]
pub fn drained_nodes(image: &Image) -> BTreeSet<BrokerId> {
    let configs = image.broker_configs(None);
    let ids = configs.get(DRAINED_NODES).into_iter().flat_map(|list| list.split(','));
    ids.filter_map(|id| id.trim().parse().ok().map(BrokerId)).collect()
}

/// Why a broker leaves its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// It is fenced, or shuts down, or has restarted without losing a record.
    Clean,
    /// It may have lost records, or is unregistered, so it leaves the ELRs too.
    Unclean,
}

/// Takes a broker out of its ISRs and moves its leaderships, whatever its registration says.
pub fn remove_broker(draft: &mut Draft<'_>, broker: BrokerId, departure: Departure) {
    unimplemented!()
}

/// Elects leaders for the partitions that have none, after a broker was unfenced in the draft.
pub fn elect_for_leaderless(draft: &mut Draft<'_>) {
    unimplemented!()
}

/// Takes a broker out of the ISRs of its replicas in directories that have failed.
pub fn remove_directories(draft: &mut Draft<'_>, broker: BrokerId, failed: &[DirectoryId]) {
    unimplemented!()
}

/// Whether a broker leads any partition.
#[must_use]
pub fn has_leaderships(image: &Image, broker: BrokerId) -> bool {
    unimplemented!()
}

/// One partition of AlterPartition.
///
/// # Errors
///
/// Kafka's error for the partition.
pub fn alter_isr(
    draft: &mut Draft<'_>,
    leader: BrokerId,
    change: &IsrChange,
) -> Result<CommittedIsr, PeerError> {
    unimplemented!()
}

/// One partition of AssignReplicasToDirs.
///
/// # Errors
///
/// Kafka's error for the partition.
pub fn assign_directory(
    draft: &mut Draft<'_>,
    broker: BrokerId,
    partition: TopicPartition,
    directory: DirectoryId,
) -> Result<(), PeerError> {
    unimplemented!()
}

/// ElectLeaders.
pub fn elect(
    draft: &mut Draft<'_>,
    election: Election,
    partitions: Option<&[TopicPartition]>,
) -> Vec<(TopicPartition, Result<(), Refused>)> {
    unimplemented!()
}

/// AlterPartitionReassignments.
pub fn reassign(draft: &mut Draft<'_>, request: &Reassignments) -> Vec<Result<(), Refused>> {
    unimplemented!()
}

/// Moves a bounded number of leaderships off drained nodes, and with `to_preferred` also to the
/// preferred replicas. Returns whether more remain.
pub fn balance_leaders(draft: &mut Draft<'_>, to_preferred: bool) -> bool {
    unimplemented!()
}

/// Elects a bounded number of leaders uncleanly, where topics allow it. Returns whether more remain.
pub fn elect_uncleanly(draft: &mut Draft<'_>) -> bool {
    unimplemented!()
}
