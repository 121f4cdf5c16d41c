//! The replicas of a topic, and how many of them must be in sync, where no setting says.

use crate::metadata::image::{PartitionState, RegisteredBroker};

/// The replicas of a new topic, if there are so many brokers.
pub const REPLICAS: u16 = 3;

/// The feature that a broker registers with under Corelog's controllers if its file has no
/// `min.insync.replicas`, so that it applies [`min_isr`]. It is never finalized.
pub const DEFAULT_MIN_ISR: &str = "corelog.default.min.isr";

/// The `min.insync.replicas` of a partition with so many replicas.
#[must_use]
pub fn min_isr(replicas: usize) -> u32 {
    if replicas >= usize::from(REPLICAS) { 2 } else { 1 }
}

/// The same for a partition in this state. Replicas that a reassignment adds do not count, so
/// writes go on while they catch up.
#[must_use]
pub fn min_isr_of(state: &PartitionState<'_>) -> u32 {
    min_isr(state.replicas.len().saturating_sub(state.adding.len()))
}

/// Whether a broker applies [`min_isr`] to the partitions that it leads.
#[must_use]
pub fn is_applied_by(broker: &RegisteredBroker) -> bool {
    broker.features.iter().any(|(name, _)| **name == *DEFAULT_MIN_ISR)
}
